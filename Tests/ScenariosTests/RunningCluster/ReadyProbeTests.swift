import TestKit
import Testing
import Workloads

@testable import Scenarios

@Suite("The probe of a running cluster")
struct ReadyProbeTests {
    @Test("success, an error status, a truncated response, a timeout and a refusal are told apart")
    func outcomes() async throws {
        let server = try await TinyServer.start()
        func failure(
            _ path: String, host: String = "127.0.0.1", tls: Bool = false, timeout: Duration = .seconds(10)
        ) async throws -> String? {
            try await Endpoint(host: host, port: server.port, path: path, usesTLS: tls).get(timeout: timeout)
        }
        #expect(try await failure("/good") == nil)
        #expect(try await failure("/good", host: "localhost") == nil)
        #expect(try await failure("/bad") == "request: status 503")
        #expect(try await failure("/half") == "request: closed prematurely")
        #expect(try await failure("/never", timeout: .milliseconds(200))?.hasSuffix("timed out after 200 ms") == true)
        #expect(try await failure("/good", tls: true, timeout: .milliseconds(200)) != nil, "the server does not speak TLS")
        try await server.stop()
        #expect(try await failure("/good") == "connecting: connection refused")
    }

    @Test("repeats both requests until it is stopped")
    func repeats() async throws {
        let server = try await TinyServer.start()
        let (good, bad) = (
            ProbeAddress("http://127.0.0.1:\(server.port)/good"), ProbeAddress("http://127.0.0.1:\(server.port)/bad")
        )
        let probe = ReadyProbe(ProbePlan(url: try #require(good), direct: bad, every: .milliseconds(10)), who: "worker-1")
        try probe.start()
        var all: [Observation] = []
        while all.count < 10 || Set(all.map(\.who)).count < 2 {
            try await Task.sleep(for: .milliseconds(10))
            all += probe.takeObservations()
        }
        await probe.stop()
        all += probe.takeObservations()
        #expect(all.allSatisfy { $0.what == ($0.isControl ? .failed : .done) && $0.kind == .new && $0.took ?? 0 > 0 })
        try await Task.sleep(for: .milliseconds(50))
        #expect(probe.takeObservations().isEmpty)
        try await server.stop()
    }
}
