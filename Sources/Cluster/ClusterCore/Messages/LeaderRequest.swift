import ClusterAPI
import NIOCore
import TunnelWire

/// A request to the leader.
package enum LeaderRequest: Equatable, Sendable {
    case port(PortRequest)
    /// Never `bootstrap`, which runs before there is a leader.
    case command(ClusterCommand)
    /// To drain, which one server may do at a time.
    case drain

    func write(into buffer: inout ByteBuffer) {
        switch self {
        case .port(let request):
            buffer.writeInteger(UInt8(1))
            request.write(into: &buffer)
        case .command(.addVoter(let name)):
            buffer.writeInteger(UInt8(2))
            buffer.writeWireName(name)
        case .command(.removeVoter(let name)):
            buffer.writeInteger(UInt8(3))
            buffer.writeWireName(name)
        case .command(.transfer(let name)):
            buffer.writeInteger(UInt8(name == nil ? 5 : 4))
            if let name { buffer.writeWireName(name) }
        case .command(.bootstrap): buffer.writeInteger(UInt8(6))
        case .drain: buffer.writeInteger(UInt8(7))
        case .command(.forgetVoter(let name)):
            buffer.writeInteger(UInt8(8))
            buffer.writeWireName(name)
        case .command(.write(let writes)):
            buffer.writeInteger(UInt8(9))
            buffer.writeInteger(UInt8(clamping: writes.count))
            for write in writes { write.write(into: &buffer) }
        case .command(.migrate(let engine)): buffer.writeInteger(UInt8(engine == .embedded ? 10 : 11))
        }
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "kind of request") {
        case 1: self = .port(try PortRequest(reading: &buffer))
        case 2: self = .command(.addVoter(try buffer.readWireName("server")))
        case 3: self = .command(.removeVoter(try buffer.readWireName("server")))
        case 4: self = .command(.transfer(try buffer.readWireName("server")))
        case 5: self = .command(.transfer(nil))
        case 6: self = .command(.bootstrap)
        case 7: self = .drain
        case 8: self = .command(.forgetVoter(try buffer.readWireName("server")))
        case 9:
            let count = try buffer.readWire(UInt8.self, "write count")
            guard count <= RecordLimits.transaction else { throw WireError(.tooLong, "\(count) writes in one transaction") }
            var writes: [RecordWrite] = []
            for _ in 0..<count { writes.append(try RecordWrite(reading: &buffer)) }
            self = .command(.write(writes))
        case 10: self = .command(.migrate(.embedded))
        case 11: self = .command(.migrate(.etcd))
        case let kind: throw WireError(.malformed, "unknown kind of request \(kind)")
        }
    }
}
