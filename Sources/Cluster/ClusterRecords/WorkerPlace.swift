import Addresses
import NIOCore
import Settings
import TunnelWire

/// What the operator has stated about a worker's place in the network. It passes from the invitation to the enrolment.
package struct WorkerPlace: Equatable, Sendable {
    /// Where the servers dial it; nil if it dials them.
    package var dial: HostPort?
    /// The InternalIP of an ordinary Node, which is its node address.
    package var nodeIP: IPAddress?

    package init(dial: HostPort? = nil, nodeIP: IPAddress? = nil) {
        self.dial = dial
        self.nodeIP = nodeIP
    }

    /// - Parameter dial: its port is optional.
    package init(parsingDial dial: String?, nodeIP: String?) throws(EnrolmentError) {
        if let dial {
            let form = AddressForm(.remote, defaultPort: ClientSettings.defaultPort, prefersWholeIPv6: true)
            self.dial = try? form.parse(dial).get()
            guard let address = self.dial, address.address.map({ $0.isRoutable || $0.isLoopback }) ?? true else {
                throw EnrolmentError(
                    .invalid, "--dial \"\(WireText.clean(dial, limit: 80))\" is not a worker's address; use HOST or HOST:PORT")
            }
        }
        guard let nodeIP else { return }
        guard let address = IPAddress(typed: nodeIP), !address.isIPv6, address.isRoutable else {
            throw EnrolmentError(
                .invalid,
                "--node-ip \"\(WireText.clean(nodeIP, limit: 80))\" is not a Node's IPv4 address; see kubectl get nodes -o wide")
        }
        self.nodeIP = address
    }

    package var isEmpty: Bool { self == WorkerPlace() }

    /// Nothing if it is empty, so a flag has to say whether it follows.
    package func write(into buffer: inout ByteBuffer) {
        guard !self.isEmpty else { return }
        buffer.writeMultipleIntegers(self.nodeIP?.ipv4 ?? 0, UInt16(self.dial?.port ?? 0))
        if let dial { buffer.writeWireName("\(dial.host)") }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let number: UInt32 = try buffer.readWire(UInt32.self, "node IP")
        let port: UInt16 = try buffer.readWire(UInt16.self, "port")
        self.nodeIP = number == 0 ? nil : IPAddress(ipv4: number)
        if port != 0 { self.dial = Host(try buffer.readWireHost("host")).flatMap { HostPort(host: $0, port: Int(port)) } }
    }
}
