import Foundation

#if canImport(Glibc)
import Glibc
#endif

/// The format of a `Leftovers` journal: one JSON object per line.
package enum LeftoverNotes {
    /// The directory that holds the journals of all of this user's runs.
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

    /// The resources that were created and not removed. Skips unreadable lines, since the last one may be torn.
    static func resources(_ data: Data) -> [Leftover] {
        var resources: [Leftover] = []
        for line in data.split(separator: UInt8(ascii: "\n")) {
            switch try? JSONDecoder().decode(Note.self, from: Data(line)) {
            case .made(let resource): resources.append(resource)
            case .gone(let resource): if let index = resources.lastIndex(of: resource) { resources.remove(at: index) }
            case nil: continue
            }
        }
        return resources
    }
}
