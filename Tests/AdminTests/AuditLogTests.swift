import AdminModel
import Glibc
import Instruments
import Logging
import Testing

@testable import AdminServer

@Suite(.timeLimit(.minutes(2))) struct AuditLogTests {
    /// What a daemon logs of one request.
    private func log(of path: String, headers: String = "", body: String = "") async throws -> [EventRow] {
        let events = RecentEvents()
        try await withDirectory { directory in
            let listener: AdminListener = try .unix(path: directory + "/s.sock")
            let logger: Logger = events.recording(Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            let server = AdminServer(source: FakeSource(), registry: MetricsRegistry(), listeners: [listener], logger: logger)
            try await withThrowingTaskGroup { tasks in
                tasks.addTask { try await server.run() }
                let head: String = "Host: x\r\nConnection: close\r\n\(headers)Content-Length: \(body.utf8.count)\r\n"
                _ = try await RawHTTP.unix(listener.place, "POST \(path) HTTP/1.1\r\n\(head)\r\n\(body)")
                tasks.cancelAll()
            }
        }
        return events.rows.filter { $0.level == "notice" }
    }

    @Test func aChangeIsLoggedWithTheKernelsUserBesideTheStatedOne() async throws {
        let rows: [EventRow] = try await self.log(of: "/v1/clients/k8s-worker-01/evict", headers: "Gotunnel-Uid: 54321\r\n")
        #expect(rows.map(\.message) == ["admin request was carried out"])
        let expected: [String: String] = [
            "request": "/v1/clients/k8s-worker-01/evict", "uid": "\(geteuid())", "pid": "\(getpid())", "reported_uid": "54321",
        ]
        #expect(rows.first?.fields.filter { $0.key != "login_uid" } == expected)
    }

    @Test(arguments: [("/v1/clients/hunter2/evict", ""), ("/v1/enrolment/revoke", #"{"name": "hunter2"}"#)])
    func aFailureIsLoggedWithoutItsArguments(path: String, body: String) async throws {
        let rows: [EventRow] = try await self.log(of: path, body: body)
        #expect(rows.map(\.message) == ["admin request failed"] && !"\(rows)".contains("hunter2"), "\(rows)")
    }

    @Test func onlyWhatChangesNothingIsLeftOut() async throws {
        #expect(try await self.log(of: "/v1/ping").isEmpty)
        #expect(try await self.log(of: "/v1/remove", body: #"{"name": "w1", "dry_run": true}"#).isEmpty)
        #expect(try await self.log(of: "/v1/drain", body: #"{"dry_run": true}"#).count == 1, "a drain has no dry run")
    }
}
