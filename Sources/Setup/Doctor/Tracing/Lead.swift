import Addresses
import AdminModel

/// The probe behind a finding, which `Tracer` can repeat to see where it is stopped.
struct Lead: Sendable, Equatable {
    enum Sender: Sendable, Equatable {
        case thisMachine
        case pod(PodNamespace)
        /// This machine, with the mark and the source of its links.
        case link
        /// The daemon of that name.
        case machine(String)
        /// A server, which this worker asks to connect to its kubelet.
        case callBack
    }

    var kind: Probe.Kind = .tcp
    /// An echo has no port.
    var address: IPAddress
    var port: Int = 0
    /// The length of an echo's IP packet.
    var size: Int?
    var sender: Sender = .thisMachine
    /// The name or address of the machine at which the probe should arrive; nil if that is unknown, or runs no gotunnel.
    var receiver: String?
    /// The connection goes on with a TLS handshake, as the one that failed did.
    var speaksTLS: Bool = false
    /// A pod is at one end, so a NetworkPolicy may stop it on purpose. That is only a warning.
    var mayMeetPolicy: Bool = false
    /// What the finding says instead if the probe turns out to be stopped. Otherwise the trace adds nothing to it.
    ///
    /// A refusal is such a case: it shows that the path works, unless a rule on the way has sent it.
    var suspicion: String?
    /// The whole remedy if the target itself turns out to refuse the connection.
    var remedyIfNothingListens: String?
    /// The mark by which this machine intercepts the connection, and which a firewall has to accept.
    var interceptionMark: String?

    /// For a rule about which the trace itself has no advice.
    var remedy: String {
        self.interceptionMark.map { "accept \"meta mark & \($0) == \($0)\" before it" } ?? "let such packets pass there"
    }

    var probe: Probe {
        Probe(
            self.kind, address: "\(self.address)", port: UInt16(clamping: self.port), size: self.size.map { UInt16(clamping: $0) }
        )
    }
}

extension Lead {
    /// Nil for a name.
    init?(to target: HostPort, from sender: Sender = .thisMachine, at receiver: String? = nil) {
        guard let address = target.address else { return nil }
        self.init(address: address, port: target.port, sender: sender, receiver: receiver)
    }

    func suspecting(_ message: String) -> Lead {
        var lead: Lead = self
        lead.suspicion = message
        return lead
    }
}
