import AsyncHTTPClient
import NIOCore
import NIOSSL
import Settings
import Support
import TunnelTransport

/// Performs single health checks: TCP, HTTP or HTTPS.
struct HealthProbe: Sendable {
    private let group: any EventLoopGroup
    private let strict: HTTPClient
    /// Skips certificate verification: a health check sends nothing confidential.
    private let insecure: HTTPClient

    init(group: any EventLoopGroup) {
        self.group = group
        var configuration = HTTPClient.Configuration()
        configuration.redirectConfiguration = .disallow
        // Each check must report the target's current state. The pool would back off between connection attempts, and reuse a
        // dead HTTP/2 connection.
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        self.strict = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: configuration)
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.certificateVerification = .none
        configuration.tlsConfiguration = tls
        self.insecure = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: configuration)
    }

    /// Nil if the target is healthy, otherwise a printable reason.
    func check(_ target: HostPort, _ health: HealthSettings) async -> String? {
        switch health.kind {
        case .off: nil
        case .tcp, .passive:
            await TCPProbe.check(host: target.host.description, port: target.port, timeout: health.timeout, group: self.group)
        case .http: await self.get("http://\(target)\(health.path)", self.strict, health.timeout)
        case .https:
            await self.get("https://\(target)\(health.path)", health.insecure ? self.insecure : self.strict, health.timeout)
        }
    }

    private func get(_ url: String, _ client: HTTPClient, _ timeout: Duration) async -> String? {
        do {
            var request = HTTPClientRequest(url: url)
            // A kept-alive connection still answers after the target has closed its listener.
            request.headers.add(name: "Connection", value: "close")
            // The body is not read: it may never end, and the timeout covers only the head.
            let response = try await client.execute(request, timeout: .nanoseconds(timeout.wholeNanoseconds))
            return (200..<300).contains(Int(response.status.code)) ? nil : "HTTP status \(response.status.code)"
        } catch let error as HTTPClientError where error == .deadlineExceeded || error == .connectTimeout {
            return "no answer within \(timeout.inSeconds) s"
        } catch {
            return error as? HTTPClientError == .remoteConnectionClosed
                ? "it closed the connection" : ConnectFailure(error).reason
        }
    }

    func shutDown() async {
        try? await self.strict.shutdown()
        try? await self.insecure.shutdown()
    }
}
