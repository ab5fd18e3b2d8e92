import Addresses
import Daemon
import NIOCore
import Settings
import TunnelTransport
import TunnelWire

extension HandoffKind {
    /// A session with a server: a ``FrozenLink``, then its driver.
    static let link = HandoffKind(rawValue: 0x0402)
    /// A ``FrozenExposures``, then the forwarded connections that have no stream yet.
    static let clientState = HandoffKind(rawValue: 0x0403)
}

/// The state that a client's event loop hands over. Owns file descriptors and buffers.
struct FrozenWorker: Sendable {
    var links: [(about: FrozenLink, driver: FrozenDriver)]
    var openings: [FrozenConnection]
    /// The version of the last registration.
    var registration: UInt64
    var podCIDRs: [String]
}

/// A session's metadata, without its streams.
struct FrozenLink: Codable, Sendable {
    struct Service: Codable, Sendable {
        var name: String
        var isHealthy: Bool
        var mayHedgeDial: Bool

        private enum CodingKeys: String, CodingKey {
            case name, isHealthy, mayHedgeDial
        }
    }

    /// The configured or learned address, and for a DNS name the IP address that was dialled.
    var entry: String
    var address: String?
    /// The server that was asked for at a shared address.
    var server: String?
    var peer: ServerIdentity
    var session: WireID
    /// 32 bytes.
    var secret: [UInt8]
    var announced: [Service]

    private enum CodingKeys: String, CodingKey {
        case entry, address, server, peer, session, secret, announced
    }

    init(to endpoint: Endpoint, _ peer: ServerIdentity, _ ticket: ResumeTicket, announced: Services?) {
        self.entry = endpoint.entry.description
        self.address = endpoint.address?.description
        self.server = endpoint.server
        self.peer = peer
        self.session = ticket.session
        self.secret = ticket.secret.reveal()
        self.announced = (announced?.services ?? []).map {
            Service(name: $0.name, isHealthy: $0.isHealthy, mayHedgeDial: $0.mayHedgeDial)
        }
    }

    /// Nil if the stored text is not a valid address.
    var endpoint: Endpoint? {
        guard let entry = HostPort.server(self.entry) else { return nil }
        guard let address else { return Endpoint(entry: entry).asking(for: self.server) }
        return HostPort(address).map { Endpoint(entry: entry, address: $0).asking(for: self.server) }
    }

    var services: Services {
        Services(
            self.announced.map {
                ServiceAnnouncement(name: $0.name, isHealthy: $0.isHealthy, mayHedgeDial: $0.mayHedgeDial)
            })
    }
}

/// Client-wide state in a handoff.
struct FrozenExposures: Codable, Sendable {
    /// The version of the last registration.
    var registration: UInt64
    /// Of this machine's Node; absent in the handoff of a version without routing.
    var podCIDRs: [String]?

    private enum CodingKeys: String, CodingKey {
        case registration, podCIDRs
    }
}
