/// Finds the invitation in what an operator pasted or piped, after a terminal, a mail program or an editor has had its way.
package enum PastedInvitation {
    /// In bytes; far more than any invitation.
    package static let maximumLength = 64 * 1024

    private static let ignored = Set("\u{feff}\u{200b}\\\"'`\u{2018}\u{2019}\u{201c}\u{201d}".unicodeScalars)

    /// Drops everything up to `gotunnelctl join`, options after the invitation, quotes, and the breaks of wrapped lines.
    package static func extract(from text: String) -> String {
        let scalars = text.unicodeScalars.filter { !ignored.contains($0) }
        var words = scalars.split { $0.properties.isWhitespace }.map { String($0) }[...]
        if let command = words.indices.dropLast().first(where: { words[$0].hasSuffix("gotunnelctl") && words[$0 + 1] == "join" })
        {
            words = words[(command + 2)...]
        }
        return words.prefix { !options.contains($0) }.joined()
    }

    /// What follows the invitation in the commands that gotunnelctl and its documentation print.
    private static let options: Set = ["--advertise", "--name", "&&"]
}
