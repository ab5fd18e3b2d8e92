/// Quotes arguments for a POSIX shell: `ssh` passes the remote side one string, which the user's shell splits again.
enum ShellWords {
    private static let plain = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@%+".utf8)

    static func joined(_ words: [String]) -> String { words.map(self.quoted).joined(separator: " ") }

    /// Within single quotes, only the single quote is special.
    static func quoted(_ word: String) -> String {
        if !word.isEmpty, word.utf8.allSatisfy(self.plain.contains) { return word }
        return "'" + word.replacing("'", with: "'\\''") + "'"
    }
}
