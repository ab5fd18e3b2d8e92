import Addresses

/// What a joining machine says about itself. It can only cause a refusal, so it need not be trusted.
package struct Applicant: Equatable, Sendable {
    /// The machine's InternalIP, if it is set up as an ordinary Node.
    package var nodeIP: IPAddress?
    /// Whether the machine retries after a temporary refusal.
    package var waits: Bool
    /// The machine's own addresses, by which a server tells whether the Node of its name is this machine. Nil if there is nothing
    /// to tell: it will be no Node of this cluster, or it is a controller too.
    package var addresses: [IPAddress]?

    package static let addressLimit: Int = 64

    package init(nodeIP: IPAddress? = nil, waits: Bool = false) {
        self.nodeIP = nodeIP
        self.waits = waits
    }

    /// Throws if this enrolment would change the machine in a way that the operator has not stated.
    func expect(_ place: WorkerPlace, for name: String) throws(EnrolmentError) {
        if let nodeIP, place.nodeIP == nil {
            throw EnrolmentError(
                .refused,
                "\(name) is set up as an ordinary Node, but is not enrolled as one: get an invitation with gotunnelctl invite "
                    + "\(name) --replace --node-ip \(nodeIP), or run gotunnelctl leave first")
        }
    }
}
