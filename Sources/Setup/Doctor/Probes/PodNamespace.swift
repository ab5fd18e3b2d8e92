import Addresses
import CNetlink
import Foundation
import NIOCore
import NIOPosix
import Netlink
import PacketTrace

/// The network namespace of a running pod. Sockets made in it take the path of the pod's own connections.
struct PodNamespace: Sendable, Equatable {
    private let path: String
    /// The ClusterIP and port that the pod was given.
    let apiserver: HostPort
    /// Nil if the pod does not use the cluster's DNS.
    let dns: HostPort?
    /// The one in which it looks for Services.
    let domain: String?

    struct Failure: Error {
        var reason: String
    }

    /// One for each pod of this Node that is not on the host network; those with cluster DNS first.
    static func all() -> [PodNamespace] {
        // A process may end meanwhile, or be another user's.
        let link = { (process: String) in try? FileManager.default.destinationOfSymbolicLink(atPath: "\(process)/ns/net") }
        var seen = Set([link("/proc/self")])
        let processes = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int($0) }.sorted()
        let pods = processes.map { "/proc/\($0)" }.compactMap { process -> PodNamespace? in
            guard !seen.contains(link(process)), let pod = PodNamespace(process: process) else { return nil }
            seen.insert(link(process))
            return pod.isOnThisNode ? pod : nil
        }
        return pods.filter { $0.dns != nil } + pods.filter { $0.dns == nil }
    }

    private init?(process: String) {
        let environment = MachineProbe.text(of: "\(process)/environ")?.split(separator: "\0") ?? []
        let value = { (name: String) in
            environment.first { $0.hasPrefix("\(name)=") }.map { String($0.dropFirst(name.count + 1)) }
        }
        guard let host = value("KUBERNETES_SERVICE_HOST").flatMap({ IPAddress($0) }),
            let apiserver = HostPort(host: .address(host), port: value("KUBERNETES_SERVICE_PORT").flatMap { Int($0) } ?? 443)
        else { return nil }
        // The container decides what this file is, so it must not be a link or a FIFO.
        let resolver = "\(process)/root/etc/resolv.conf"
        var status = stat()
        let text =
            lstat(resolver, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? MachineProbe.text(of: resolver) ?? "" : ""
        let server = text.contains(".svc.") ? text.firstMatch(of: /nameserver +(\S+)/).flatMap { IPAddress(String($0.1)) } : nil
        self.path = "\(process)/ns/net"
        self.apiserver = apiserver
        self.domain = text.firstMatch(of: /\ssvc\.([a-z0-9.-]{1,200})\s/).map { String($0.1) }
        self.dns = server.flatMap { HostPort(host: .address($0), port: 53) }
    }

    /// A blocking socket, whose operations time out. The caller closes it.
    /// - Returns: also the local address, which is known even if the connection fails.
    func connect(to target: HostPort, _ type: __socket_type, timeout: Duration) async -> (Result<CInt, Failure>, local: HostPort?)
    {
        let attempt = try? await NIOThreadPool.singleton.runIfActive { () -> (Result<CInt, Failure>, HostPort?) in
            let address = try SocketAddress(ipAddress: "\(target.host)", port: target.port)
            let descriptor = self.makeSocket(address.protocol.rawValue, type)
            guard descriptor >= 0 else { return (.failure(Failure(reason: "cannot enter the pod's network namespace")), nil) }
            var limit = timeval(
                tv_sec: Int(timeout.components.seconds), tv_usec: Int(timeout.components.attoseconds / 1_000_000_000_000))
            for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
                setsockopt(descriptor, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
            }
            let code = address.withSockAddr { Glibc.connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
            let local = ProbeSender.localAddress(of: descriptor)
            guard code != 0 else { return (.success(descriptor), local) }
            close(descriptor)
            return (.failure(Failure(reason: Self.describe(code))), local)
        }
        return attempt ?? (.failure(Failure(reason: "cancelled")), nil)
    }

    static func describe(_ code: CInt) -> String {
        code == EINPROGRESS || code == EAGAIN ? "no answer in time" : String(cString: strerror(code)).lowercased()
    }

    /// /proc also shows the pods of other clusters, such as one of kind. Their interfaces lead to another namespace.
    private var isOnThisNode: Bool { self.inside { home in (try? Interface.isAnyLinked(toNamespace: home)) ?? false } ?? false }

    func makeSocket(_ family: CInt, _ type: __socket_type) -> CInt {
        self.inside { _ in socket(family, CInt(type.rawValue | SOCK_CLOEXEC.rawValue), 0) } ?? -1
    }

    /// Nil if the namespace cannot be entered.
    private func inside<Value>(_ body: (_ home: CInt) -> Value) -> Value? {
        let home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC)
        let pod = open(self.path, O_RDONLY | O_CLOEXEC)
        defer { for descriptor in [home, pod] { close(descriptor) } }
        guard home >= 0, setns(pod, 0) == 0 else { return nil }
        defer { setns(home, 0) }
        return body(home)
    }
}
