import ClusterAPI
import Foundation
import Identity
import TunnelWire

/// `port-reservations.json` in the state directory. A file of its own, so that earlier versions can still read `cluster.state`.
struct ReservationFile: Sendable {
    private struct Document: Codable {
        var version: Int
        var reservations: [Entry]

        enum CodingKeys: String, CodingKey { case version, reservations }
    }

    private struct Entry: Codable {
        var client: String
        var port: UInt16
        var claimedAt: UInt64
        var updatedAt: UInt64
        var isReleased: Bool
        var pickedFor: String?
        /// Absent for TCP.
        var isUDP: Bool?

        enum CodingKeys: String, CodingKey {
            case client, port
            case claimedAt = "claimed_at"
            case updatedAt = "updated_at"
            case isReleased = "released"
            case pickedFor = "picked_for"
            case isUDP = "udp"
        }

        var isValid: Bool { self.port != 0 && WireName.isValid(self.client) && self.pickedFor.map(WireName.isValid) != false }

        var reservation: PortReservation {
            PortReservation(
                port: ListenPort(self.port, isUDP: self.isUDP ?? false), claimedAt: self.claimedAt, updatedAt: self.updatedAt,
                isReleased: self.isReleased,
                pickedFor: self.pickedFor)
        }
    }

    let path: String

    init(directory: String) { self.path = "\(directory)/port-reservations.json" }

    /// By client; empty if there is no file, or one that a power cut has left empty.
    func load() throws(IdentityProblem) -> [String: ReservationRecord] {
        guard let file = try StateFile.read(self.path, as: .open, maximumSize: 1 << 30), !file.bytes.isEmpty else { return [:] }
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(file.bytes)), document.version == 1,
            document.reservations.allSatisfy(\.isValid)
        else {
            throw IdentityProblem(
                .damaged, at: self.path, "is damaged or of a newer version",
                hint: "remove it; reservations are learned again from peers and from clients that link")
        }
        return Dictionary(grouping: document.reservations, by: \.client).mapValues {
            ReservationRecord(ports: $0.map(\.reservation))
        }
    }

    /// Blocks.
    func save(_ records: [String: ReservationRecord]) throws {
        let entries = records.sorted { $0.key < $1.key }.flatMap { client, record in
            record.ports.map {
                Entry(
                    client: client, port: $0.port.number, claimedAt: $0.claimedAt, updatedAt: $0.updatedAt,
                    isReleased: $0.isReleased,
                    pickedFor: $0.pickedFor, isUDP: $0.port.isUDP ? true : nil)
            }
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        let bytes = try encoder.encode(Document(version: 1, reservations: entries))
        try StateFile.write(Array(bytes) + [0x0a], to: self.path, mode: 0o600)
    }
}
