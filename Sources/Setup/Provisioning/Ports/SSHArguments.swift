/// The command line of `gotunnelctl ssh`, where rsync, scp and git put options of ssh before the host.
package enum SSHArguments {
    /// The hidden option that takes one such word.
    package static let option: String = "ssh-option"

    /// The options of ssh(1) that take a value.
    private static let valuedLetters: String = "BbcDEeFIiJLlmOoPpQRSWw"
    private static let ownOptions: [String] = ["--exposure", "--socket", "--instance"]

    /// Rewrites `-l ops w1` as `--ssh-option=-l --ssh-option=ops w1`, so that the argument parser finds the worker. They cannot
    /// simply move behind it: of `-l` and `USER@`, ssh takes the first.
    /// - Parameter arguments: what follows `ssh`.
    package static func markingLeadingOptions(_ arguments: [String]) -> [String] {
        var marked: [String] = []
        var rest: ArraySlice<String> = arguments[...]
        while let word = rest.first, word.hasPrefix("-"), word != "-h" {
            let isOwn: Bool = word.hasPrefix("--") && word != "--"
            let count: Int = (isOwn ? self.ownOptions.contains(word) : self.takesNextWord(word)) ? 2 : 1
            marked += rest.prefix(count).map { isOwn ? $0 : "--\(self.option)=\($0)" }
            rest = rest.dropFirst(count)
            if word == "--" { break }
        }
        return marked + rest
    }

    /// As getopt(3) reads it: `-l` and `-vl` do, but `-lops` has its value.
    private static func takesNextWord(_ word: String) -> Bool { word.drop { !self.valuedLetters.contains($0) }.count == 1 }
}
