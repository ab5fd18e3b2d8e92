import Foundation
import StateFiles
import TunnelWire

/// `standalone` in the state directory: says that `cluster.state` was last used without `server.cluster`.
///
/// The state alone cannot tell. A cluster with one voter looks the same, and may have learners that depend on its id.
package struct StandaloneMarker: Sendable {
    private let path: String

    package init(directory: String) { self.path = "\(directory)/standalone" }

    /// - Parameter generation: of the process that starts.
    package func write(id: WireID, generation: UInt64) throws(StateProblem) {
        try StateFile.write(Array("\(id) \(generation)\n".utf8), to: self.path, mode: 0o600)
    }

    /// Earlier versions leave the file in place when they run with peers, so it counts only up to the generation that it names.
    package func covers(id: WireID, generation: UInt64) -> Bool {
        guard let file = try? StateFile.read(self.path, as: .open) else { return false }
        let words = String(decoding: file.bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 2, words[0] == id.description, let marked = UInt64(words[1]) else { return false }
        return generation <= marked
    }

    // Usually there is none. One that stays counts only up to the generation that it names.
    package func remove() { try? FileManager.default.removeItem(atPath: self.path) }
}
