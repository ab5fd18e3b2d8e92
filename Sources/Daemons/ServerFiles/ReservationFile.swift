import ClusterAPI
import StateFiles
import TunnelWire

/// `port-reservations.json` in the state directory. A file of its own, so that earlier versions can still read `cluster.state`.
package struct ReservationFile: Sendable {
    private struct Document: VersionedDocument {
        var version: Int
        var reservations: [Entry]
        var isValid: Bool { self.reservations.allSatisfy(\.isValid) }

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

        var isValid: Bool {
            if let exposure = self.pickedFor, !WireName.isValid(exposure) { return false }
            return self.port != 0 && WireName.isValid(self.client)
        }

        var reservation: PortReservation {
            PortReservation(
                port: ListenPort(self.port, isUDP: self.isUDP ?? false), claimedAt: self.claimedAt, updatedAt: self.updatedAt,
                isReleased: self.isReleased,
                pickedFor: self.pickedFor)
        }
    }

    private let file: VersionedFile<Document>

    package init(directory: String) { self.file = VersionedFile("port-reservations.json", in: directory) }

    package var path: String { self.file.path }

    /// By client; empty if there is no file, or one that a power cut has left empty.
    package func load() throws(StateProblem) -> [String: ReservationRecord] {
        let document: Document? = try self.file.load(
            maximumSize: 1 << 30, mayBeEmpty: true,
            hint: "remove it; reservations are learned again from peers and from clients that link")
        return Dictionary(grouping: document?.reservations ?? [], by: \.client).mapValues {
            ReservationRecord(ports: $0.map(\.reservation))
        }
    }

    /// Blocks.
    package func save(_ records: [String: ReservationRecord]) throws {
        let entries = records.sorted { $0.key < $1.key }.flatMap { client, record in
            record.ports.map {
                Entry(
                    client: client, port: $0.port.number, claimedAt: $0.claimedAt, updatedAt: $0.updatedAt,
                    isReleased: $0.isReleased,
                    pickedFor: $0.pickedFor, isUDP: $0.port.isUDP ? true : nil)
            }
        }
        try self.file.save(Document(version: 1, reservations: entries))
    }
}
