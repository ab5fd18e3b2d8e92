import Addresses
import Settings
import TestKit

/// The contents of a cluster file: the members of a running cluster, how to reach them, and the probe.
package struct RunningCluster: Sendable, Equatable {
    /// The name that the operator must type to confirm.
    package var name: String
    package var servers: [RunningMember]
    package var clients: [RunningMember]
    package var probe: ProbePlan?
    /// The name or path of `gotunnelctl` on the hosts.
    package var control: String

    package init(
        name: String, servers: [RunningMember], clients: [RunningMember] = [], probe: ProbePlan? = nil,
        control: String = "gotunnelctl"
    ) {
        self.name = name
        self.servers = servers
        self.clients = clients
        self.probe = probe
        self.control = control
    }

    package var members: [RunningMember] { self.servers + self.clients }

    func member(_ name: String) throws -> RunningMember {
        guard let member = self.members.first(where: { $0.name == name }) else {
            throw TestError("\(name) is not a server or client of \(self.name)")
        }
        return member
    }
}

/// A server or client of a running cluster.
package struct RunningMember: Sendable, Equatable {
    package enum Role: String, Sendable {
        case server, client
    }

    package var role: Role
    package var name: String
    /// The ssh destination; nil for the local host.
    package var ssh: String?
    /// Whether commands need `sudo`, which must not prompt for a password.
    package var needsSudo: Bool
    /// The systemd service.
    package var unit: String
    /// The admin socket.
    package var socket: String
    /// The address that the others dial; required for cuts.
    package var address: IPAddress?
    /// The port of its links.
    package var port: Int

    package init(
        _ role: Role, _ name: String, ssh: String? = nil, needsSudo: Bool = false, unit: String? = nil, socket: String? = nil,
        address: IPAddress? = nil, port: Int = 17_000
    ) {
        self.role = role
        self.name = name
        self.ssh = ssh
        self.needsSudo = needsSudo
        self.unit = unit ?? "gotunnel-\(role.rawValue).service"
        self.socket = socket ?? "/run/gotunnel/\(role.rawValue).sock"
        self.address = address
        self.port = port
    }

    /// The host, for messages.
    package var place: String { self.ssh ?? "this machine" }
}

/// A request that is repeated throughout the run, on a new connection each time.
package struct ProbePlan: Sendable, Equatable {
    package var url: ProbeAddress
    /// The same endpoint bypassing the tunnel: the control.
    package var direct: ProbeAddress?
    package var every: Duration
    package var timeout: Duration

    package init(
        url: ProbeAddress, direct: ProbeAddress? = nil, every: Duration = .milliseconds(100), timeout: Duration = .seconds(10)
    ) {
        self.url = url
        self.direct = direct
        self.every = every
        self.timeout = timeout
    }
}

/// `https://HOST:PORT/PATH` or `http://HOST:PORT/PATH`.
package struct ProbeAddress: Sendable, Equatable, CustomStringConvertible {
    package var isEncrypted: Bool
    package var host: HostPort
    package var path: String

    package init?(_ text: String) {
        guard let colon = text.range(of: "://"), ["http", "https"].contains(text[..<colon.lowerBound]),
            text.utf8.count <= 1_024, text.utf8.allSatisfy({ (0x21...0x7e).contains($0) })
        else { return nil }
        self.isEncrypted = text.hasPrefix("https")
        let rest = text[colon.upperBound...]
        let slash = rest.firstIndex(of: "/") ?? rest.endIndex
        let place = String(rest[..<slash])
        guard let host = HostPort(place) ?? HostPort("\(place):\(self.isEncrypted ? 443 : 80)") else { return nil }
        self.host = host
        self.path = slash == rest.endIndex ? "/" : String(rest[slash...])
    }

    package var description: String { "\(self.isEncrypted ? "https" : "http")://\(self.host)\(self.path)" }
}
