import Foundation
import Logging
import Synchronization
import Testing

@testable import AdminClient
@testable import AdminModel
@testable import AdminServer
@testable import Instruments
@testable import Observability

/// Who is given the page and its data. `Tests/System/dashboard` checks the page itself, in a browser.
@Suite(.timeLimit(.minutes(2))) struct DashboardTests {
    private let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func serving(_ server: AdminServer, _ body: () async throws -> Void) async throws {
        try await withThrowingTaskGroup { tasks in
            tasks.addTask { try await server.run() }
            try await body()
            tasks.cancelAll()
        }
    }

    private func withDaemon(
        password: AdminServer.Password? = nil, _ body: (AdminClient, _ tcp: String) async throws -> Void
    ) async throws {
        try await withDirectory { directory in
            let listeners: [AdminListener] = [try .unix(path: directory + "/s.sock"), try .tcp(.anyLoopbackPort)]
            let events = RecentEvents()
            events.recording(quiet).warning("peer is dead")
            let server = AdminServer(
                source: FakeSource(), registry: MetricsRegistry(), events: events, listeners: listeners, password: password,
                logger: quiet)
            try await serving(server) { try await body(AdminClient(socket: listeners[0].place), listeners[1].place) }
        }
    }

    private func ask(
        _ place: String, _ request: String, host: String = "localhost", login: String? = nil
    ) async throws -> RawHTTP.Answer {
        let authorization = login.map { "Authorization: Basic \(Data($0.utf8).base64EncodedString())\r\n" } ?? ""
        return try await RawHTTP.tcp(place, "\(request) HTTP/1.1\r\nHost: \(host)\r\n\(authorization)Connection: close\r\n\r\n")
    }

    @Test func servesEveryFileOfThePageUnderItsPolicy() async throws {
        var folder = URL(filePath: #filePath)
        for _ in 0..<3 { folder.deleteLastPathComponent() }
        folder.append(path: "Sources/Admin/Dashboard/Resources")
        try await withDaemon { _, tcp in
            for name in try FileManager.default.contentsOfDirectory(atPath: folder.path) {
                let answer = try await ask(tcp, "GET /\(name == "index.html" ? "" : name)")
                #expect(try answer.body == String(contentsOf: folder.appending(path: name), encoding: .utf8), "\(name)")
                #expect(answer.head.contains("content-security-policy: default-src 'none';") && !answer.head.contains("unsafe-"))
            }
        }
    }

    @Test func listsTakeAQuery() async throws {
        try await withDaemon { client, tcp in
            let counted = try await client.list("streams", ListQuery(filter: "K8S-worker", limit: 0))
            #expect(counted.body == Array("[]\n".utf8) && counted.total == 1)
            #expect(try await client.list("streams", ListQuery(filter: "0.1:500")).total == 1)
            #expect(try await client.list("streams", ListQuery(filter: "a&limit=x %")).total == 0)
            #expect(try await ask(tcp, "GET /v1/events?filter=is+dead").head.contains("x-total-count: 1"))
            #expect(try await ask(tcp, "GET /v1/clients?limit=many").status == 400)
        }
    }

    @Test func thePasswordProtectsAllOfTCPButTheProbes() async throws {
        let password = Mutex<String?>("a:secret")
        let read: AdminServer.Password = {
            guard let current = password.withLock({ $0 }) else { throw CancellationError() }
            return current
        }
        try await withDaemon(password: read) { client, tcp in
            for path in ["/", "/main.js", "/metrics", "/v1/status", "/v1/events"] {
                let refused = try await ask(tcp, "GET \(path)")
                #expect(refused.status == 401 && refused.head.contains("www-authenticate: basic"), "\(path)")
                #expect(try await ask(tcp, "GET \(path)", login: "any:a:secret").status == 200, "\(path)")
            }
            for login in ["any:", "any:a:secre", "a:secret", "secret"] {
                #expect(try await ask(tcp, "GET /v1/status", login: login).status == 401, "\(login)")
            }
            #expect(try await ask(tcp, "POST /v1/undrain", login: ":a:secret").status == 403)
            for path in ["/healthz", "/readyz"] { #expect(try await ask(tcp, "GET \(path)").status == 200) }
            #expect(try await client.status() == .server(Samples.server))
            password.withLock { $0 = nil }
            #expect(try await ask(tcp, "GET /v1/status", login: "any:a:secret").status == 503)
        }
    }

    @Test func theProxyOnlyReadsAndOnlyBelowItsToken() async throws {
        try await withDaemon { client, _ in
            let proxy = DashboardProxy { try await client.list($0, $1 ?? ListQuery()) }
            let listener = try AdminListener.tcp(.anyLoopbackPort)
            let (place, root) = (listener.place, "/\(proxy.token)")
            try await serving(AdminServer(proxy, listener: listener, logger: quiet)) {
                let expected = [
                    "GET \(root)/": 200, "GET \(root)": 303, "GET \(root)/v1/status": 200, "GET /": 403, "GET /v1/status": 403,
                    "GET /metrics": 403, "GET \(root.dropLast())/v1/status": 403, "POST \(root)/v1/undrain": 404,
                    "GET \(root)/v1/enrolment": 404,
                ]
                for (request, status) in expected { #expect(try await ask(place, request).status == status, "\(request)") }
                #expect(try await ask(place, "GET \(root)/v1/status", host: "rebound.example").status == 421)
                let counted = try await ask(place, "GET \(root)/v1/clients?limit=0")
                #expect(counted.head.contains("x-total-count: 1"))
            }
        }
    }
}
