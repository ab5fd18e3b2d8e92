/// Why the value of a command line option was rejected: one line, with the option and the remedy.
package struct OptionError: Error, Equatable, CustomStringConvertible {
    package let description: String
}

extension Rule {
    /// Reads the value of an option such as `--ttl` as that of a key is read.
    package func read(_ typed: String, of option: String) throws(OptionError) -> Value {
        let text: String = typed.trimming(" \t\r\n")
        switch self.parse(text, false) {
        case .success(let value): return value
        case .failure(let rejection):
            if let lookalike = Lookalike.first(in: text) {
                throw OptionError(description: "\(option): the value contains \(lookalike.name); \(lookalike.hint)")
            }
            let shown: String = ConfigNode(content: .text(text, quoted: false), line: 1).shown
            let message: String = rejection.message ?? "expected \(self.expected), found \(shown)"
            let hint: String = self.hint(for: rejection, prefix: "\(option) ")
            throw OptionError(description: "\(option): \(message); \(hint)")
        }
    }
}
