import AsyncHTTPClient
import Foundation
import NIOCore
import NIOSSL

/// Lists and watches over HTTPS with the credentials of one kubeconfig.
struct APIClient: Sendable {
    let config: Kubeconfig
    private let http: HTTPClient
    private let baseURL: String

    static let pageSize = 500
    private static let largestPage = 256 << 20
    /// etcd stores objects of up to 1.5 MiB, and JSON is several times longer.
    private static let largestEvent: Int = 16 << 20
    /// The apiserver ends a watch after this long, so a connection that is silent for longer is dead.
    private static let watchSeconds: Int64 = 60

    init(_ config: Kubeconfig, group: any EventLoopGroup) throws {
        var options = HTTPClient.Configuration(tlsConfiguration: try config.tls(), redirectConfiguration: .disallow)
        // One connection for each watch: a dead one is then found by its own timeout and not used again.
        options.httpVersion = .http1Only
        options.timeout = .init(connect: .seconds(5), read: .seconds(Self.watchSeconds + 15))
        options.connectionPool.retryConnectionEstablishment = false
        var authority = config.server.description
        if let name = config.serverName {
            options.dnsOverride = [name: config.server.host.description]
            authority = "\(name):\(config.server.port)"
        }
        self.config = config
        self.baseURL = "https://\(authority)\(config.pathPrefix)"
        self.http = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: options)
    }

    // Fails only if the HTTP client is already shut down.
    func shutdown() async { try? await self.http.shutdown() }

    /// Returns whether a server with a valid certificate answers there, with whatever status.
    static func answers(_ config: Kubeconfig, group: any EventLoopGroup) async -> Bool {
        guard let client = try? APIClient(config, group: group) else { return false }
        let request = HTTPClientRequest(url: "\(client.baseURL)/version")
        let isAnswered: Bool = (try? await client.http.execute(request, timeout: .seconds(5))) != nil
        await client.shutdown()
        return isAnswered
    }

    /// The status of `/readyz`; nil if no server with a valid certificate is there. Throws `connectTimeout` if it hangs.
    static func readiness(_ config: Kubeconfig, timeout: Duration, group: any EventLoopGroup) async throws -> UInt? {
        guard let client = try? APIClient(config, group: group) else { return nil }
        var status: UInt?
        var hangs: Bool = false
        do {
            status = try await client.http.execute(client.request("/readyz"), timeout: TimeAmount(timeout)).status.code
        } catch {
            hangs = error as? HTTPClientError == .deadlineExceeded
        }
        await client.shutdown()
        if hangs { throw ChannelError.connectTimeout(TimeAmount(timeout)) }
        return status
    }

    func list<Object>(continueToken: String?, limit: Int = Self.pageSize) async throws -> ListPage<Object> {
        let body = try await self.get(Object.self, [("limit", "\(limit)"), ("continue", continueToken)])
        return try JSONDecoder().decode(
            ListPage<Object>.self, from: Data(await body.collect(upTo: Self.largestPage).readableBytesView))
    }

    /// Calls `onOpen` when the apiserver has accepted the watch, and returns when it has ended it.
    func watch<Object>(
        from resourceVersion: String, onOpen: () -> Void, onEvent: (WatchEvent<Object>) throws -> Void
    ) async throws {
        let body = try await self.get(
            Object.self,
            [
                ("watch", "true"), ("allowWatchBookmarks", "true"), ("resourceVersion", resourceVersion),
                ("timeoutSeconds", "\(Self.watchSeconds)"),
            ])
        onOpen()
        do {
            for try await line in body.splitLines(maximumBufferSize: Self.largestEvent) {
                try onEvent(try JSONDecoder().decode(WatchEvent<Object>.self, from: Data(line.readableBytesView)))
            }
        } catch is ByteToMessageDecoderError.PayloadTooLargeError {
            throw APIError("a watch event is longer than \(Self.largestEvent) bytes")
        }
    }

    private func request(_ path: String) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: self.baseURL + path)
        request.headers.add(name: "Accept", value: "application/json")
        request.headers.add(name: "User-Agent", value: "gotunnel")
        if let token = self.config.token { request.headers.add(name: "Authorization", value: "Bearer \(token.reveal())") }
        return request
    }

    private func get<Object: APIObject>(
        _ type: Object.Type, _ parameters: [(String, String?)]
    ) async throws -> HTTPClientResponse.Body {
        let query = (parameters + [("fieldSelector", Object.fieldSelector)]).compactMap { name, value in
            value?.addingPercentEncoding(withAllowedCharacters: .alphanumerics).map { "\(name)=\($0)" }
        }
        let request: HTTPClientRequest = self.request("\(Object.path)?\(query.joined(separator: "&"))")
        let response = try await self.http.execute(request, timeout: .seconds(Self.watchSeconds))
        guard response.status == .ok else {
            // The status is reported even without the body.
            let body = (try? await response.body.collect(upTo: 64 << 10)).map { Data($0.readableBytesView) } ?? Data()
            throw APIError(status: Int(response.status.code), body: body, retryAfterHeader: response.headers["Retry-After"].first)
        }
        return response.body
    }
}
