import Addresses
import Daemon
import FoundationEssentials
import Logging
import StateFiles

/// The IP addresses that each DNS name had when a link last worked through it. The name server may be a pod, which starts only once
/// this worker has a link. Pure.
struct LinkedNames: Sendable, Equatable {
    private(set) var addresses: [String: [IPAddress]] = [:]

    /// Returns the dial targets of a server's address; none for a literal one, or for a name that never worked.
    func targets(of entry: HostPort) -> [HostPort] {
        (self.addresses["\(entry.host)"] ?? []).compactMap { HostPort(host: .address($0), port: entry.port) }
    }

    /// The order of an answer is ignored, because name servers rotate it.
    mutating func record(_ answer: [IPAddress], of name: String) {
        let kept = Array(answer.withoutDuplicates().prefix(LinkPlan.maximumAddressesPerName))
        if !kept.isEmpty, Set(kept) != Set(self.addresses[name] ?? []) { self.addresses[name] = kept }
    }

    mutating func forget(allBut names: Set<String>) { self.addresses = self.addresses.filter { names.contains($0.key) } }
}

/// Keeps `LinkedNames` in `linked-names.json`, so that no event loop waits for the disk.
struct LinkedNamesFile: Sendable {
    private struct Document: Codable {
        let format: Int
        let names: [String: [String]]
    }

    private static let format: Int = 1

    private let latest: Live<LinkedNames>
    private let writer: StateWriter

    /// Reads the file. It is only a cache, so one that cannot be used is reported and replaced.
    init(directory: String, logger: Logger) {
        let path: String = "\(directory)/linked-names.json"
        let latest = Live(LinkedNames())
        do { latest.replace(with: try Self.load(path)) } catch {
            logger.warning("cannot load the servers' last IP addresses", metadata: ["file": "\(path)", "reason": "\(error)"])
        }
        self.latest = latest
        self.writer = StateWriter("the servers' last IP addresses", logger: logger) { try Self.write(latest.current, to: path) }
    }

    var names: LinkedNames { self.latest.current }

    func save(_ names: LinkedNames) {
        self.latest.replace(with: names)
        self.writer.schedule()
    }

    /// - Parameter limit: in seconds; nil waits for the write.
    func close(within limit: Double?) async { await self.writer.close(within: limit) }

    private static func load(_ path: String) throws -> LinkedNames {
        var names = LinkedNames()
        guard let file = try StateFile.read(path, as: .open) else { return names }
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(file.bytes)), document.format == Self.format
        else { throw StartupError("it is corrupt, or of a later version; the next link replaces it", .unavailable) }
        for (name, addresses) in document.names { names.record(addresses.compactMap { IPAddress($0) }, of: name) }
        return names
    }

    private static func write(_ names: LinkedNames, to path: String) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        let document = Document(format: Self.format, names: names.addresses.mapValues { $0.map(\.description) })
        try StateFile.write(Array(try encoder.encode(document)) + [UInt8(ascii: "\n")], to: path, mode: 0o600)
    }
}
