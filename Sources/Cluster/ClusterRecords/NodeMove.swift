import Addresses
import ClusterAPI
import NIOCore
import TunnelWire

/// How far a Node has moved from its own way to the cluster, such as a LAN or a VPN, into the node network. Its key has the name of
/// its worker. A machine that has become a Node only as a worker has no such record, unless it has left the node network since.
package struct NodeMove: Equatable, Sendable {
    /// The raw values are stored.
    package enum Phase: UInt8, Sendable {
        /// The worker has joined, and nothing depends on its daemon yet.
        case onTrial = 1
        /// The same for an ordinary Node, whose client goes on carrying its InternalIP.
        case onTrialAsOrdinaryNode = 2
        /// The worker runs without the node network, or has left. If it asks for the node network, that begins with a trial.
        case outside = 3
        case moved = 4
    }

    package let phase: Phase
    package let node: String
    /// The InternalIP that the Node had while nothing of it was tunnelled; nil if no server has seen that. A worker's kubelet can
    /// report any address, so only with this one does the Node count as an ordinary one again.
    package let ownAddress: IPAddress?
    /// Whether `join` has seen the trial pass in this phase.
    package var hasPassed: Bool = false

    package init(_ phase: Phase, node: String, ownAddress: IPAddress?) {
        self.phase = phase
        self.node = node
        self.ownAddress = ownAddress
    }

    package init?(_ bytes: [UInt8]?) {
        var buffer = ByteBuffer(bytes: bytes ?? [])
        guard let (code, flags, address) = buffer.readMultipleIntegers(as: (UInt8, UInt8, UInt32).self),
            let phase = Phase(rawValue: code),
            let node = try? buffer.readWireHost("node")
        else { return nil }
        self.init(phase, node: node, ownAddress: address == 0 ? nil : IPAddress(ipv4: address))
        self.hasPassed = flags & 1 != 0
    }

    var bytes: [UInt8] {
        var buffer = ByteBuffer()
        buffer.writeMultipleIntegers(self.phase.rawValue, UInt8(flags: self.hasPassed), self.ownAddress?.ipv4 ?? 0)
        buffer.writeWireName(self.node)
        return Array(buffer.readableBytesView)
    }

    package func entering(_ phase: Phase) -> NodeMove { NodeMove(phase, node: self.node, ownAddress: self.ownAddress) }

    /// The address that the worker's client carries beside its node address.
    package var carriedAddress: IPAddress? { self.phase == .onTrialAsOrdinaryNode ? self.ownAddress : nil }
}

extension Records {
    package func move(of worker: String) -> NodeMove? { NodeMove(self[RecordKind.move.key(worker)]) }
}

extension RecordTransaction {
    private mutating func set(_ move: NodeMove?, of worker: String) { self.write(RecordKind.move.key(worker), move?.bytes) }

    /// Returns false, and changes nothing, if the record is no longer the old one.
    package mutating func replace(_ old: NodeMove?, with new: NodeMove?, of worker: String) -> Bool {
        guard NodeMove(self.read(RecordKind.move.key(worker))) == old else { return false }
        self.set(new, of: worker)
        return true
    }

    /// Does nothing if the worker has no such record.
    package mutating func passTrial(of worker: String) {
        guard var move = NodeMove(self.read(RecordKind.move.key(worker))), move.phase != .moved else { return }
        move.hasPassed = true
        self.set(move, of: worker)
    }

    mutating func noteDeparture(ofWorker name: String) {
        self.set(NodeMove(self.read(RecordKind.move.key(name)))?.entering(.outside), of: name)
    }

    /// Records what a join does to the Node of a worker.
    /// - Parameter old: the enrolment that `new` replaces.
    mutating func noteJoin(of name: String, as new: MachineRecord, over old: MachineRecord?, by applicant: Applicant) {
        if new.place.nodeIP != nil {
            self.set(nil, of: name)
            // Nothing may take it for a worker any more.
            if old != nil, old?.place.nodeIP == nil { self.deleteAddress(ofWorker: name) }
        } else if let address = old?.place.nodeIP {
            self.set(NodeMove(.onTrialAsOrdinaryNode, node: applicant.ownNode?.name ?? name, ownAddress: address), of: name)
        } else if old == nil, let node = applicant.ownNode {
            let phase: NodeMove.Phase = applicant.wantsNodeNetwork ? .onTrial : .outside
            self.set(NodeMove(phase, node: node.name, ownAddress: node.address), of: name)
        }
    }

    /// A revoked worker stays as it is, because its kubelet may be a thief's. Only its client no longer carries anything.
    mutating func noteRevocation(ofWorker name: String) {
        if self.records.move(of: name)?.phase == .onTrialAsOrdinaryNode { self.noteDeparture(ofWorker: name) }
    }
}
