import Daemon
import Foundation
import NIOCore
import TunnelTransport
import TunnelWire

extension HandoffKind {
    /// A client's session: a ``FrozenClient``, then its driver.
    static let client = HandoffKind(rawValue: 0x0302)
    /// A data session that another server has dialled: a ``FrozenPeer``, then its driver and its gossip channel.
    static let inbound = HandoffKind(rawValue: 0x0303)
    /// A data session that this server has dialled, laid out like `inbound`.
    static let outbound = HandoffKind(rawValue: 0x0304)
    /// Connections to mapped ports that are not streams yet.
    static let openings = HandoffKind(rawValue: 0x0305)
    /// Connections of the egress listener, each followed by the one it is joined to. Optional: a version without egress resets them.
    static let splices = HandoffKind(rawValue: 0x8306)
}

typealias FrozenPeerSession = (about: FrozenPeer, driver: FrozenDriver, gossip: GossipChannel.Frozen)

/// The state that one event loop hands to the next process. It holds this process's descriptors and buffers.
struct FrozenLoop: Sendable {
    var clients: [(about: FrozenClient, driver: FrozenDriver)] = []
    var inbound: [FrozenPeerSession] = []
    var outbound: [FrozenPeerSession] = []
    var openings: [FrozenConnection] = []
    var splices: [FrozenConnection] = []

    var drivers: [FrozenDriver] { self.clients.map(\.driver) + self.inbound.map(\.driver) + self.outbound.map(\.driver) }
}

/// A client's session, without its streams.
struct FrozenClient: Codable, Sendable {
    struct Exposure: Codable, Sendable {
        var name: String
        var mappedPort: UInt16?
        var isHealthy: Bool
        var wantsPort: Bool
        /// When its port was granted, in milliseconds since 1970.
        var claimedAt: UInt64?
        /// With options, the port is here instead of in `mappedPort`.
        var listener: Listener?
        var staysOpen: Bool?

        private enum CodingKeys: String, CodingKey {
            case name, mappedPort, isHealthy, wantsPort, claimedAt, listener, staysOpen
        }
    }

    struct Listener: Codable, Sendable {
        var port: UInt16?
        var isUDP: Bool
        var bind: String?

        private enum CodingKeys: String, CodingKey {
            case port, isUDP, bind
        }
    }

    var session: WireID
    var name: String
    var installation: WireID
    var instance: WireID
    /// 32 bytes.
    var secret: [UInt8]
    var software: String
    var tokenID: String?
    var address: String
    /// When it began, in milliseconds since 1970.
    var since: UInt64
    /// The version of its last registration; nil if it has not registered yet.
    var version: UInt64?
    var exposures: [Exposure]
    /// The client's allowed route claims; absent in the handoff of a version without routing.
    var isNode: Bool?
    var routes: [String]?
    /// Absent for the holder of the name.
    var isBackup: Bool?

    private enum CodingKeys: String, CodingKey {
        case session, name, installation, instance, secret, software, tokenID, address, since, version, exposures, isNode, routes
        case isBackup
    }
}

extension FrozenClient.Exposure {
    init(_ declaration: ExposureDeclaration, claimedAt: UInt64? = nil) {
        self.init(
            name: declaration.name, mappedPort: declaration.mappedPort, isHealthy: declaration.isHealthy,
            wantsPort: declaration.wantsPort, claimedAt: claimedAt, staysOpen: declaration.staysOpen ? true : nil)
        guard case let options = declaration.listener, !options.isDefault else { return }
        self.mappedPort = nil
        self.listener = FrozenClient.Listener(port: declaration.mappedPort, isUDP: options.isUDP, bind: options.bind)
    }

    var declaration: ExposureDeclaration {
        var declaration = ExposureDeclaration(
            name: self.name, mappedPort: self.mappedPort ?? self.listener?.port, isHealthy: self.isHealthy,
            wantsPort: self.wantsPort, listener: ListenerOptions(isUDP: self.listener?.isUDP ?? false, bind: self.listener?.bind))
        declaration.staysOpen = self.staysOpen ?? false
        return declaration
    }
}

/// A data session between servers, without its streams.
struct FrozenPeer: Codable, Sendable {
    var server: ServerName
    /// The other server's instance.
    var instance: WireID
    var session: WireID
    var secret: [UInt8]
    /// The index of its event loop.
    var loop: Int

    private enum CodingKeys: String, CodingKey {
        case server, instance, session, secret, loop
    }
}

extension HandoffOutput {
    mutating func append(_ loop: FrozenLoop) throws {
        for (about, driver) in loop.clients {
            try self.append(.client, about)
            try self.append(driver)
        }
        for (kind, sessions) in [(HandoffKind.inbound, loop.inbound), (.outbound, loop.outbound)] {
            for (about, driver, gossip) in sessions {
                try self.append(kind, about)
                try self.append(driver)
                try self.append(gossip)
            }
        }
        for (kind, connections) in [(HandoffKind.openings, loop.openings), (.splices, loop.splices)] where !connections.isEmpty {
            try self.append(HandoffRecord(kind, ByteBuffer()))
            try self.append(connections)
        }
    }
}
