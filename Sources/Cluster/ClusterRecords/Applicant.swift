import Addresses

/// What a joining machine says about itself. It gains nothing by that, so it need not be trusted.
package struct Applicant: Equatable, Sendable {
    /// A Node that reaches the cluster without the tunnel.
    package struct OwnNode: Equatable, Sendable {
        let name: String
        let address: IPAddress

        package init(name: String, address: IPAddress) {
            self.name = name
            self.address = address
        }
    }

    /// The machine's InternalIP, if it is set up as an ordinary Node.
    package var nodeIP: IPAddress?
    /// Whether the machine retries after a temporary refusal.
    package var waits: Bool
    /// The machine's own addresses, by which a server tells whether the Node of its name is this machine. Nil if there is nothing
    /// to tell: it will be no Node of this cluster, or it is a controller too.
    package var addresses: [IPAddress]?
    package var wantsNodeNetwork: Bool = false
    /// Whether it has the files of a Node, of whatever cluster.
    package var isNode: Bool = false
    /// The Node that the server has recognised by those addresses. It is not sent.
    package var ownNode: OwnNode?

    package static let addressLimit: Int = 64

    package init(nodeIP: IPAddress? = nil, waits: Bool = false) {
        self.nodeIP = nodeIP
        self.waits = waits
    }

    /// Throws if this enrolment would change the machine in a way that the operator has not stated.
    func expect(_ machine: MachineRecord, for name: String, invitedBy invitation: InvitationRecord) throws(EnrolmentError) {
        if self.wantsNodeNetwork, machine.isOffNodeNetwork {
            throw EnrolmentError(.refused, MachineRecord.refusalOfNodeNetwork(for: name))
        }
        if let nodeIP, machine.place.nodeIP == nil, invitation.nodeAddress != .granted {
            throw EnrolmentError(
                .refused,
                "\(name) is set up as an ordinary Node, but is not enrolled as one: get an invitation with gotunnelctl invite "
                    + "\(name) --replace --node-ip \(nodeIP), or with --worker in place of --node-ip")
        }
    }
}
