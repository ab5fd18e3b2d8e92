import Addresses

/// What a joining machine says about itself. It can only cause a refusal, so it need not be trusted.
package struct Applicant: Equatable, Sendable {
    /// The machine's InternalIP, if it is set up as an ordinary Node.
    package var nodeIP: IPAddress?
    /// Whether the machine retries after a temporary refusal.
    package var waits: Bool
    /// Whether the machine configures itself from the `WorkerPlace` in the answer. Versions before 0.5.0 use only the invitation.
    package var readsPlace: Bool
    /// The machine's own addresses, by which a server tells whether the Node of its name is this machine. Nil if there is nothing
    /// to tell: it will be no Node of this cluster, it is a controller too, or it runs a version before 0.8.0.
    package var addresses: [IPAddress]?

    package static let addressLimit: Int = 64

    package init(nodeIP: IPAddress? = nil, waits: Bool = false, readsPlace: Bool = true) {
        self.nodeIP = nodeIP
        self.waits = waits
        self.readsPlace = readsPlace
    }

    /// Throws if this enrolment would change the machine in a way that the operator has not stated.
    func expect(_ place: WorkerPlace, for name: String, invited: WorkerPlace) throws(EnrolmentError) {
        if let nodeIP, place.nodeIP == nil {
            throw EnrolmentError(
                .refused,
                "\(name) is set up as an ordinary Node, but is not enrolled as one: get an invitation with gotunnelctl invite "
                    + "\(name) --replace --node-ip \(nodeIP), or run gotunnelctl leave first")
        }
        guard self.readsPlace || place == invited else {
            throw EnrolmentError(
                .refused,
                "\(name) runs a version before 0.5.0, which would forget its --dial or --node-ip: upgrade it, or get an "
                    + "invitation with gotunnelctl invite \(name) --replace")
        }
    }
}
