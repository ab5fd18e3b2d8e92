/// An error about a file, a certificate or a name that prevents startup: what is wrong, where, and how to fix it.
package struct StateProblem: Error, Equatable, CustomStringConvertible {
    package enum Kind: Sendable, Equatable {
        /// A system call failed: permissions, no such directory, a full disk.
        case system
        /// A secret that group or others may read.
        case tooOpen
        /// A file with invalid contents.
        case damaged
        /// A certificate and a key that do not belong together.
        case mismatch
        /// A required file does not exist.
        case missing
        /// A file that must not be overwritten.
        case exists
        /// An expired CA.
        case expired
        /// The name breaks the rules of RFC 1123.
        case badName
    }

    package let kind: Kind
    /// A path, or what else the problem is about.
    package let place: String
    package let problem: String
    package let hint: String

    /// - Parameter place: the file, directory or value that is wrong.
    package init(_ kind: Kind, at place: String, _ problem: String, hint: String) {
        self.kind = kind
        self.place = place
        self.problem = problem
        self.hint = hint
    }

    /// One line.
    package var description: String { "\(place) \(problem): \(hint)" }
}
