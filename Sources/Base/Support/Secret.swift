/// A token or cluster secret. It never shows in a description, a dump or an error; only `reveal` gives the text.
package struct Secret: Sendable, Hashable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    private let text: String

    package init(_ text: String) {
        self.text = text
    }

    /// The text itself, for deriving keys and nothing else.
    package func reveal() -> String { text }

    package var description: String { "<secret>" }
    package var debugDescription: String { "<secret>" }
    /// Empty, so that `dump` shows nothing.
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Whether it is strong enough to authenticate with: made by `gotunnelctl token new` (`gt1_<id>_<256 bits>`), or at least 64
    /// hex digits (`openssl rand -hex 32`). Length and shape only: entropy cannot be seen in a text.
    package var isStrong: Bool {
        if text.hasPrefix("gt1_") {
            let parts = text.dropFirst(4).split(separator: "_", maxSplits: 1, omittingEmptySubsequences: false)
            return parts.count == 2 && !parts[0].isEmpty && parts[1].utf8.count >= 43
        }
        return text.utf8.count >= 64 && text.utf8.allSatisfy { Character(Unicode.Scalar($0)).isHexDigit }
    }
}
