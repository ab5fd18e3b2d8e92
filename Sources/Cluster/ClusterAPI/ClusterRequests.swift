import NIOCore
import TunnelWire

/// A request for a dynamic port. It is idempotent: a retry after a failure gets the same answer.
package struct PortRequest: Hashable, Sendable {
    package var client: String
    /// The client's installation, kept with the assignment.
    package var installation: WireID
    package var exposure: String
    /// The ports that the client may have; empty means any in the servers' range. At most 64 ranges.
    package var allowed: [ClosedRange<UInt16>]

    package init(client: String, installation: WireID, exposure: String, allowed: [ClosedRange<UInt16>] = []) {
        self.client = client
        self.installation = installation
        self.exposure = exposure
        self.allowed = Array(allowed.prefix(64))
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeWireName(self.client)
        self.installation.write(into: &buffer)
        buffer.writeWireName(self.exposure)
        buffer.writeInteger(UInt8(self.allowed.count))
        for range in self.allowed {
            buffer.writeInteger(range.lowerBound)
            buffer.writeInteger(range.upperBound)
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.client = try buffer.readWireName("client")
        self.installation = try WireID(reading: &buffer)
        self.exposure = try buffer.readWireName("exposure")
        let count = Int(try buffer.readWire(UInt8.self, "range count"))
        guard count <= 64 else { throw WireError(.tooLong, "\(count) ranges of ports") }
        self.allowed = []
        for _ in 0..<count {
            let low = try buffer.readWire(UInt16.self, "port")
            let high = try buffer.readWire(UInt16.self, "port")
            guard low <= high else { throw WireError(.malformed, "a range of ports from \(low) to \(high)") }
            self.allowed.append(low...high)
        }
    }
}

/// A dynamic port that the leader has assigned and a quorum has on disk.
package struct MappedPort: Hashable, Sendable {
    package var port: UInt16
    package var client: String
    package var installation: WireID
    package var exposure: String
    /// The fencing token: a server that has bound the port for a higher one refuses a lower one.
    package var token: Ballot

    package init(port: UInt16, client: String, installation: WireID, exposure: String, token: Ballot) {
        self.port = port
        self.client = client
        self.installation = installation
        self.exposure = exposure
        self.token = token
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.port)
        buffer.writeWireName(self.client)
        self.installation.write(into: &buffer)
        buffer.writeWireName(self.exposure)
        self.token.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.port = try buffer.readWire(UInt16.self, "port")
        guard self.port != 0 else { throw WireError(.malformed, "a mapped port 0") }
        self.client = try buffer.readWireName("client")
        self.installation = try WireID(reading: &buffer)
        self.exposure = try buffer.readWireName("exposure")
        self.token = try Ballot(reading: &buffer)
    }
}

/// A change to the voter set, the leadership, the records or the engine.
package enum ClusterCommand: Equatable, Sendable {
    /// Bootstraps the cluster with the members that are linked now, without waiting for all configured peers. Only on a server
    /// that belongs to no cluster yet, and only once for each cluster.
    case bootstrap
    case addVoter(ServerName)
    case removeVoter(ServerName)
    /// Declares a removed voter permanently gone, so that reclaiming a port no longer waits for it. Separate from `removeVoter`,
    /// because a retransmitted request must not mean more than the original.
    case forgetVoter(ServerName)
    /// Transfers leadership to this voter, or to any if nil.
    case transfer(ServerName?)
    /// Applies all writes if every record is as expected, and none otherwise. Also succeeds if every record already has the new
    /// value, so that it can be retransmitted.
    case write([RecordWrite])
    /// Moves the cluster to this engine. Done when that has a leader.
    case migrate(EngineKind)
}

/// The outcome of a request to the leader.
package enum RequestOutcome: Equatable, Sendable {
    case assigned(MappedPort)
    /// Success of a request that has no result.
    case done
    /// Rejected, as any leader would; the reason is for display.
    case refused(String)
    /// A record was not as a write expected.
    case conflict

    package func write(into buffer: inout ByteBuffer) {
        switch self {
        case .assigned(let port):
            buffer.writeInteger(UInt8(1))
            port.write(into: &buffer)
        case .done: buffer.writeInteger(UInt8(2))
        case .refused(let reason):
            buffer.writeInteger(UInt8(3))
            buffer.writeWireText(reason)
        case .conflict: buffer.writeInteger(UInt8(4))
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "outcome") {
        case 1: self = .assigned(try MappedPort(reading: &buffer))
        case 2: self = .done
        case 3: self = .refused(try buffer.readWireText("reason"))
        case 4: self = .conflict
        case let kind: throw WireError(.malformed, "unknown outcome \(kind)")
        }
    }
}
