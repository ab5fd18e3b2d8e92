import Addresses
import AdminModel
import NIOPosix
import TunnelTransport

/// Dials the service targets that the server takes for healthy. With passive checks, it does so until a stream has failed.
enum TargetProbe {
    /// Why each failed, by its address. Unix sockets are left out: what this user may open says nothing about the service's user.
    static func failures(of daemon: DaemonFacts, timeout: Duration) async -> [String: String] {
        let services = (daemon.server?.services ?? []).filter { $0.protocol == nil }
        let addresses = Set(services.flatMap(\.targets).filter(\.healthy).map(\.addr))
        let results = await Array(addresses).concurrentMap { text -> (String, String)? in
            guard let address = HostPort(text) else { return nil }
            let target = DialTarget(host: address.host.description, port: address.port)
            return await TCPProbe.check(target, timeout: timeout, group: MultiThreadedEventLoopGroup.singleton).map { (text, $0) }
        }
        return Dictionary(uniqueKeysWithValues: results.compactMap(\.self))
    }
}
