import ClusterAPI
import NIOCore
import TunnelWire

/// The replicated state: the voters, the assigned ports and the records.
package struct AssignmentState: Equatable, Sendable {
    /// Created at the bootstrap; nil before.
    package var cluster: WireID?
    package var voters: VoterSet
    /// Former voters. They may still listen on the ports of their last state, so a port is not reassigned before they have
    /// unbound it.
    package var retired: Set<ServerName>
    package var grants: [UInt16: PortGrant]
    /// When each port was last freed; the one that has been free for longest is assigned first.
    package var rested: [UInt16: Ballot]
    /// Nil until the first is written, and never again. Until then `cluster.state` has format 1.
    package var records: Records?
    /// Says which engine runs. Encoded with the records, which are never nil after the first era.
    package var era = Era.first

    package init() {
        self.cluster = nil
        self.voters = VoterSet(epoch: 0, voters: [])
        self.retired = []
        self.grants = [:]
        self.rested = [:]
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeOptionalID(self.cluster)
        self.voters.write(into: &buffer)
        buffer.writeInteger(UInt16(clamping: self.retired.count))
        for name in self.retired.sorted().prefix(Limits.listEntries) { buffer.writeWireName(name) }
        buffer.writeInteger(UInt32(self.grants.count))
        for port in self.grants.keys.sorted() {
            guard let grant = self.grants[port] else { continue }
            buffer.writeInteger(port)
            grant.write(into: &buffer)
        }
        buffer.writeInteger(UInt32(self.rested.count))
        for (port, freed) in self.rested.sorted(by: { $0.key < $1.key }) {
            buffer.writeInteger(port)
            freed.write(into: &buffer)
        }
        guard let records = self.records else { return }
        buffer.writeInteger(UInt32(records.count))
        for key in records.keys.sorted() {
            buffer.writeRecordKey(key)
            buffer.writeRecordValue(records[key])
        }
        self.era.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer, hasRecords: Bool = false) throws(WireError) {
        self.cluster = try buffer.readOptionalID()
        self.voters = try VoterSet(reading: &buffer)
        self.retired = []
        for _ in 0..<(try buffer.readWireCount("retired voters")) {
            self.retired.insert(try buffer.readWireName("retired voter"))
        }
        self.grants = [:]
        for _ in 0..<(try buffer.readPortCount()) {
            let port = try buffer.readWire(UInt16.self, "port")
            self.grants[port] = try PortGrant(reading: &buffer)
        }
        self.rested = [:]
        for _ in 0..<(try buffer.readPortCount()) {
            let port = try buffer.readWire(UInt16.self, "port")
            self.rested[port] = try Ballot(reading: &buffer)
        }
        guard hasRecords else { return }
        var records = Records()
        for _ in 0..<(try buffer.readWire(UInt32.self, "record count")) {
            let key = try buffer.readRecordKey()
            records[key] = try buffer.readRecordValue()
        }
        self.records = records
        self.era = try Era(reading: &buffer)
    }
}

/// One assigned port.
package struct PortGrant: Equatable, Sendable {
    package var client: String
    package var installation: WireID
    package var exposure: String
    /// The ballot of the write that assigned it: the fencing token.
    package var token: Ballot
    /// Whether the port is being reclaimed. Every server has to unbind it first.
    package var isEnding: Bool

    package init(client: String, installation: WireID, exposure: String, token: Ballot, isEnding: Bool = false) {
        self.client = client
        self.installation = installation
        self.exposure = exposure
        self.token = token
        self.isEnding = isEnding
    }

    package func mapped(to port: UInt16) -> MappedPort {
        MappedPort(
            port: port, client: self.client, installation: self.installation, exposure: self.exposure, token: self.token)
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeWireName(self.client)
        self.installation.write(into: &buffer)
        buffer.writeWireName(self.exposure)
        self.token.write(into: &buffer)
        buffer.writeInteger(UInt8(self.isEnding ? 1 : 0))
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.client = try buffer.readWireName("client")
        self.installation = try WireID(reading: &buffer)
        self.exposure = try buffer.readWireName("exposure")
        self.token = try Ballot(reading: &buffer)
        self.isEnding = try buffer.readWire(UInt8.self, "grant flags") & 1 != 0
    }
}

/// One step from a state to the next.
package enum AssignmentChange: Equatable, Sendable {
    case grant(UInt16, PortGrant)
    /// Starts reclaiming the grant with this token.
    case end(UInt16, token: Ballot)
    /// Every server has stopped listening: the port is free. Names the token, so that a late one frees no later grant.
    case free(UInt16, token: Ballot)
    case voters(VoterSet)
    case bootstrap(WireID, VoterSet)
    /// A former voter is permanently gone, and is no longer waited for.
    case forget(ServerName)
    /// Nil deletes it.
    case record(String, [UInt8]?)
    /// A step of a migration.
    case era(Era)

    package func write(into buffer: inout ByteBuffer) {
        switch self {
        case .grant(let port, let grant):
            buffer.writeInteger(UInt8(1))
            buffer.writeInteger(port)
            grant.write(into: &buffer)
        case .end(let port, let token):
            buffer.writeInteger(UInt8(2))
            buffer.writeInteger(port)
            token.write(into: &buffer)
        case .free(let port, let token):
            buffer.writeInteger(UInt8(3))
            buffer.writeInteger(port)
            token.write(into: &buffer)
        case .voters(let voters):
            buffer.writeInteger(UInt8(4))
            voters.write(into: &buffer)
        case .bootstrap(let cluster, let voters):
            buffer.writeInteger(UInt8(5))
            cluster.write(into: &buffer)
            voters.write(into: &buffer)
        case .forget(let name):
            buffer.writeInteger(UInt8(6))
            buffer.writeWireName(name)
        case .record(let key, let value):
            buffer.writeInteger(UInt8(7))
            buffer.writeRecordKey(key)
            buffer.writeRecordValue(value)
        case .era(let era):
            buffer.writeInteger(UInt8(8))
            era.write(into: &buffer)
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "kind of change") {
        case 1: self = .grant(try buffer.readWire(UInt16.self, "port"), try PortGrant(reading: &buffer))
        case 2: self = .end(try buffer.readWire(UInt16.self, "port"), token: try Ballot(reading: &buffer))
        case 3: self = .free(try buffer.readWire(UInt16.self, "port"), token: try Ballot(reading: &buffer))
        case 4: self = .voters(try VoterSet(reading: &buffer))
        case 5: self = .bootstrap(try WireID(reading: &buffer), try VoterSet(reading: &buffer))
        case 6: self = .forget(try buffer.readWireName("server"))
        case 7: self = .record(try buffer.readRecordKey(), try buffer.readRecordValue())
        case 8: self = .era(try Era(reading: &buffer))
        case let kind: throw WireError(.malformed, "unknown kind of change \(kind)")
        }
    }
}

extension ByteBuffer {
    /// No list of ports is longer than there are ports.
    fileprivate mutating func readPortCount() throws(WireError) -> Int {
        let count = Int(try self.readWire(UInt32.self, "port count"))
        guard count <= 65_535 else { throw WireError(.tooLong, "\(count) ports") }
        return count
    }
}
