import Foundation

#if canImport(Glibc)
import Glibc
#endif

/// How things are noted: JSON, a line for each.
package enum LeftoverNotes {
    /// The folder of the notes of all runs of this user.
    package static var folder: String {
        if geteuid() == 0 { return "/run/gotunnel-chaos" }
        if let own = ProcessInfo.processInfo.environment["XDG_RUNTIME_DIR"], !own.isEmpty { return "\(own)/gotunnel-chaos" }
        return NSTemporaryDirectory() + "gotunnel-chaos-\(geteuid())"
    }

    enum Note: Codable, Equatable {
        case made(Leftover), gone(Leftover)
    }

    static func line(_ note: Note) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(note)) + [UInt8(ascii: "\n")]
    }

    /// What was made and not removed again, of what can be read; the last line may be torn.
    static func things(_ data: Data) -> [Leftover] {
        var things: [Leftover] = []
        for line in data.split(separator: UInt8(ascii: "\n")) {
            switch try? JSONDecoder().decode(Note.self, from: Data(line)) {
            case .made(let thing): things.append(thing)
            case .gone(let thing): if let index = things.lastIndex(of: thing) { things.remove(at: index) }
            case nil: continue
            }
        }
        return things
    }
}
