import Foundation
import Testing

/// The files in `Tests/Golden`, which the released programs wrote (see "Compatibility" in docs/development/testing.md).
enum Golden {
    /// Each has a directory with the files that it stored.
    static let releases = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"]
    /// Those whose programs run beside the present ones. They also have admin JSON and handoffs.
    static let compatibleReleases = Array(Self.releases.drop { $0 != "0.8.0" })

    /// `#filePath` runs through the symbolic link in a test target, or not, and has the same depth either way.
    static func bytes(_ name: String) throws -> [UInt8] {
        var url = URL(filePath: #filePath)
        for _ in 0..<3 { url.deleteLastPathComponent() }
        return Array(try Data(contentsOf: url.appending(path: "Golden/\(name)")))
    }

    /// Every value of the `released` JSON document is at the same place in the `present` one, which may have more.
    static func expectKept(
        _ released: some Sequence<UInt8>, in present: some Sequence<UInt8>, sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let (before, now) = (try Self.leaves(of: released), try Self.leaves(of: present))
        #expect(!before.isEmpty, "an empty document pins nothing", sourceLocation: sourceLocation)
        let lost = before.filter { now[$0.key] != $0.value }
        #expect(lost.isEmpty, "released keys are missing or have other values", sourceLocation: sourceLocation)
    }

    private static func leaves(of json: some Sequence<UInt8>) throws -> [String: String] {
        try JSONDecoder().decode(Leaves.self, from: Data(json)).values
    }

    /// The scalars of a JSON value by their paths.
    private struct Leaves: Decodable {
        var values: [String: String] = [:]

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            let path = decoder.codingPath.map(\.stringValue).joined(separator: ".")
            if container.decodeNil() {
                self.values[path] = "null"
            } else if let text = try? container.decode(String.self) {
                self.values[path] = "\"\(text)\""
            } else if let flag = try? container.decode(Bool.self) {
                self.values[path] = "\(flag)"
            } else if let number = try? container.decode(Decimal.self) {
                self.values[path] = "\(number)"
            } else {
                let children = try (try? container.decode([Leaves].self)) ?? Array(container.decode([String: Leaves].self).values)
                for child in children { self.values.merge(child.values) { $1 } }
            }
        }
    }
}
