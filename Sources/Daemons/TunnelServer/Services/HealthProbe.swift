import Addresses
import Daemon
import Kubernetes
import NIOCore
import NIOHTTP1
import NIOSSL
import Settings
import Support
import TunnelTransport

/// Performs single health checks: TCP, UDP, HTTP or HTTPS. Each has a connection of its own, because one that was kept alive still
/// answers after the target has closed its listener.
struct HealthProbe: Sendable {
    let group: any EventLoopGroup
    var watcher: KubernetesWatcher?

    /// Nil if the target is healthy, otherwise a printable reason.
    func check(_ address: TargetAddress, of service: ServiceSettings) async -> String? {
        let target = DialTarget(address, proxyProtocol: service.proxyProtocol)
        let health = service.health
        if health.kind == .off { return nil }
        if health.kind == .passive, service.portProtocol == .udp {
            return await UDPProbe.check(target, timeout: health.timeout, group: self.group)
        }
        if service.isCheckedHalfOpen(address) {
            return await TCPProbe.knock(at: target, timeout: health.timeout, group: self.group)
        }
        if health.asksApiserver { return await self.checkApiserver(target, address.hostPort, timeout: health.timeout) }
        guard health.kind == .http || health.kind == .https else {
            return await TCPProbe.check(target, timeout: health.timeout, group: self.group)
        }
        do {
            let code = try await self.status(of: target, address.hostPort, health)
            return (200..<300).contains(code) ? nil : "HTTP status \(code)"
        } catch ChannelError.connectTimeout {
            return "no answer within \(health.timeout.inSeconds) s"
        } catch ChannelError.eof, HTTPParserError.invalidEOFState, NIOSSLError.uncleanShutdown {
            return "it closed the connection"
        } catch NIOSSLError.handshakeFailed(let cause) where "\(cause)".contains("CERTIFICATE_VERIFY_FAILED") {
            return "its certificate is not trusted; health.insecure: true skips that check"
        } catch {
            return ConnectFailure(error, target).reason
        }
    }

    /// One that admits no anonymous request, as that of k3s, is asked again with credentials: it also refuses without its datastore.
    private func checkApiserver(_ target: DialTarget, _ address: HostPort?, timeout: Duration) async -> String? {
        let connection: EventLoopFuture<any Channel> = TCPProbe.connect(to: target, timeout: timeout, on: self.group.next())
        do { _ = try await connection.get() } catch { return ConnectFailure(error, target).reason }
        do {
            var code: UInt = try await HTTPProbe(path: "/readyz", at: address, .unverified).status(
                over: connection, timeout: timeout)
            if code == HTTPResponseStatus.unauthorized.code, let address {
                code = try await self.watcher?.readiness(at: address, timeout: timeout, group: self.group) ?? code
            }
            return code < 500 ? nil : "HTTP status \(code)"
        } catch ChannelError.connectTimeout {
            return "no answer within \(timeout.inSeconds) s"
        } catch {
            // Whatever else it has said, such as a demand for a client certificate, it does not hang.
            return nil
        }
    }

    private func status(of target: DialTarget, _ address: HostPort?, _ health: HealthSettings) async throws -> UInt {
        let security: HTTPProbe.Security = health.kind == .http ? .plain : health.insecure ? .unverified : .verified
        let connection: EventLoopFuture<any Channel> = TCPProbe.connect(
            to: target, timeout: health.timeout, on: self.group.next())
        return try await HTTPProbe(path: health.path, at: address, security).status(over: connection, timeout: health.timeout)
    }
}
