import Provisioning
import Testing

@Suite struct SSHArgumentsTests {
    /// In `expected`, + marks a word for ssh.
    @Test(arguments: [
        ("-l ops w1 rsync --server -e.L . .", "+-l +ops w1 rsync --server -e.L . ."),
        ("-x -oBatchMode=yes -l ops -s -- w1 sftp", "+-x +-oBatchMode=yes +-l +ops +-s +-- w1 sftp"),
        ("-o SendEnv=GIT_PROTOCOL -p 22 git@w1 git-upload-pack", "+-o +SendEnv=GIT_PROTOCOL +-p +22 git@w1 git-upload-pack"),
        ("-vl ops -lops -ikeyl w1", "+-vl +ops +-lops +-ikeyl w1"),
        ("-4 --exposure alt --socket=/s -l ops w1", "+-4 --exposure alt --socket=/s +-l +ops w1"),
        ("w1 -l ops", "w1 -l ops"), ("-h", "-h"), ("--help", "--help"), ("-l", "+-l"),
    ])
    func optionsBeforeTheHostAreMarked(line: String, expected: String) {
        let words: [String] = SSHArguments.markingLeadingOptions(line.split(separator: " ").map(String.init))
        #expect(words.joined(separator: " ") == expected.replacing("+", with: "--ssh-option="))
    }
}
