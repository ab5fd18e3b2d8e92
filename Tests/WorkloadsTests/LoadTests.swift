import Foundation
import NIOCore
import NIOPosix
import TestKit
import Testing

@testable import Workloads

/// Runs a load against stand-in apiservers on loopback.
@Suite("The apiserver load", .serialized) struct LoadTests {
    /// A temporary directory for the record files.
    final class Records: Sendable {
        let folder = FileManager.default.temporaryDirectory.appending(path: "traffic-\(UInt64.random(in: 0...(.max)))").path

        init() throws { try FileManager.default.createDirectory(atPath: self.folder, withIntermediateDirectories: true) }

        deinit { try? FileManager.default.removeItem(atPath: self.folder) }

        func recorder(_ who: String) throws -> Recorder { try Recorder(path: "\(self.folder)/\(who)", who: who) }

        func all(_ who: String) throws -> [Observation] {
            let data = try Data(contentsOf: URL(filePath: "\(self.folder)/\(who)"))
            return try data.split(separator: UInt8(ascii: "\n")).map { try JSONDecoder().decode(Observation.self, from: $0) }
        }
    }

    static func plan(_ apiserver: SocketAddress) -> LoadPlan {
        var profile = TrafficProfile()
        (profile.new, profile.get, profile.watches, profile.execs) = (20, 20, 4, 2)
        (profile.eventInterval, profile.lists, profile.listBytes, profile.uploads, profile.uploadBytes) = (
            50, 2, 256 << 10, 2, 128 << 10
        )
        profile.timeout = 5
        var plan = LoadPlan(who: "worker-1", traffic: profile)
        plan.apiserver = "127.0.0.1:\(apiserver.port ?? 0)"
        return plan
    }

    static func apiserver(_ records: Records, _ name: String, port: Int = 0) async throws -> (StandInApiserver, Recorder) {
        let recorder = try records.recorder(name)
        let apiserver = try await StandInApiserver(
            listen: try SocketAddress(ipAddress: "127.0.0.1", port: port), interval: .milliseconds(50),
            recorder: recorder)
        return (apiserver, recorder)
    }

    @Test("every kind of traffic succeeds intact, and a clean stop records no failure")
    func allKinds() async throws {
        let records = try Records()
        let (apiserver, notes) = try await Self.apiserver(records, "apiserver-1")
        let load = try await LoadRun(Self.plan(apiserver.address), recorder: try records.recorder("worker-1"))
        try await Task.sleep(for: .seconds(2))
        try await load.stop()
        try await apiserver.stop()
        notes.finish()
        let all = try records.all("worker-1")
        for kind in [Observation.Kind.new, .get, .list, .upload] {
            #expect(all.contains { $0.kind == kind && $0.what == .done }, "\(kind)")
        }
        #expect(Set(all.filter { $0.kind == .get && $0.what == .done }.map(\.http)) == ["1.1", "2"])
        #expect(all.filter { $0.what == .failed || $0.what == .ended || $0.what == .harm }.isEmpty)
        #expect(
            all.count { $0.kind == .watch && $0.what == .done } == 4 && all.count { $0.kind == .exec && $0.what == .done } == 2)
        #expect(all.contains { $0.kind == .watch && $0.what == .flow } && all.contains { $0.kind == .exec && $0.what == .flow })
        let taken = try records.all("apiserver-1")
        #expect(
            taken.allSatisfy { $0.what == .accepted } && taken.contains { $0.kind == .upload }
                && taken.contains { $0.kind == .exec })
    }

    @Test("a watch resumes on another apiserver without loss or repetition")
    func resumedWatch() async throws {
        let records = try Records()
        let (first, firstNotes) = try await Self.apiserver(records, "apiserver-1")
        var plan = Self.plan(first.address)
        (plan.traffic.execs, plan.traffic.lists, plan.traffic.uploads) = (0, 0, 0)
        let load = try await LoadRun(plan, recorder: try records.recorder("worker-1"))
        try await Task.sleep(for: .seconds(1))
        try await first.stop()
        firstNotes.finish()
        try await Task.sleep(for: .milliseconds(300))
        let (second, secondNotes) = try await Self.apiserver(records, "apiserver-2", port: first.address.port ?? 0)
        try await Task.sleep(for: .seconds(2))
        try await load.stop()
        try await second.stop()
        secondNotes.finish()
        let all = try records.all("worker-1")
        // A watch may reconnect to the first apiserver just before it is gone.
        let ended = all.count { $0.kind == .watch && $0.what == .ended }
        #expect(ended >= 4 && all.count { $0.kind == .watch && $0.what == .opened } == ended + 4)
        #expect(all.filter { $0.what == .harm }.isEmpty)
        // The events of the 300 ms gap arrive late.
        #expect(all.contains { $0.kind == .watch && $0.what == .flow && ($0.took ?? 0) > 0.2 })
        #expect(all.contains { $0.kind == .new && $0.what == .failed && $0.why == "connection refused" })
        #expect(all.contains { $0.by == "apiserver-2" })
    }

    @Test("requests to an apiserver that never responds time out")
    func silence() async throws {
        let records = try Records()
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0).get()
        var plan = Self.plan(try #require(silent.localAddress))
        (plan.traffic.watches, plan.traffic.execs, plan.traffic.timeout) = (0, 0, 0.5)
        let load = try await LoadRun(plan, recorder: try records.recorder("worker-1"))
        try await Task.sleep(for: .seconds(2))
        try await load.stop()
        try await silent.close()
        let all = try records.all("worker-1").filter(\.isRequest)
        #expect(!all.isEmpty && all.allSatisfy { $0.what == .failed })
        #expect(all.contains { $0.why?.hasPrefix("no response within") == true })
        #expect(all.allSatisfy { ($0.took ?? .infinity) < 3 })
    }

    @Test("a stream that is down at the end is recorded as stalled")
    func silentStreams() async throws {
        let records = try Records()
        let (apiserver, notes) = try await Self.apiserver(records, "apiserver-1")
        var plan = Self.plan(apiserver.address)
        (plan.traffic.watches, plan.traffic.execs, plan.traffic.lists, plan.traffic.uploads) = (1, 1, 0, 0)
        let load = try await LoadRun(plan, recorder: try records.recorder("worker-1"))
        try await apiserver.stop()
        notes.finish()
        try await Task.sleep(for: .milliseconds(5_500))
        try await load.stop()
        let silent = try records.all("worker-1").filter { $0.what == .silent }
        #expect(Set(silent.map(\.kind)) == [.watch, .exec] && silent.allSatisfy { ($0.took ?? 0) > 5 })
    }

    /// Requests over one HTTP/2 connection, on its event loop.
    private final class Asker {
        private let loop: any EventLoop
        private let shared: SharedConnection

        init(_ address: SocketAddress, _ loop: any EventLoop) throws {
            self.loop = loop
            self.shared = SharedConnection(try Dialer(to: address, timeout: .seconds(20), loop: loop) { _, _ in })
        }

        /// Why the request failed; nil if it succeeded.
        func ask(_ path: ApiPath, timeout: TimeAmount) -> EventLoopFuture<String?> {
            let promise = self.loop.makePromise(of: String?.self)
            let exchange = Exchange(path, due: .now(), timeout: timeout, loop: self.loop) { _, failure in
                promise.succeed(failure)
            }
            self.shared.openStream(ExchangeHandler(exchange, closesAfterResponse: false)) { exchange.end(FailureText.of($0)) }
            return promise.futureResult
        }

        func close() { self.shared.close() }
    }

    @Test("abandoned responses do not affect others on their connection")
    func abandoned() async throws {
        let records = try Records()
        let (apiserver, notes) = try await Self.apiserver(records, "apiserver-1")
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let address = apiserver.address
        let asker = try await loop.submit { NIOLoopBound(try Asker(address, loop), eventLoop: loop) }.get()
        // Shares the connection with the abandoned ones throughout.
        async let kept = loop.flatSubmit { asker.value.ask(.list(id: "kept", blocks: 64), timeout: .seconds(60)) }.get()
        // 40 MiB in total, so most time out in mid-transfer.
        let abandoned = try await loop.flatSubmit {
            EventLoopFuture.whenAllSucceed(
                (0..<80).map { asker.value.ask(.list(id: "\($0)", blocks: 32), timeout: .milliseconds(200)) },
                on: loop)
        }.get()
        #expect(abandoned.count { $0?.hasPrefix("no response within") == true } > 40, "\(abandoned)")
        let later = try await loop.flatSubmit { asker.value.ask(.echo(id: "later"), timeout: .seconds(60)) }.get()
        #expect(later == nil)
        let whole = try await kept
        #expect(whole == nil)
        try await loop.submit { asker.value.close() }.get()
        try await apiserver.stop()
        notes.finish()
    }

    @Test("streams to a kubelet are verified at both ends")
    func kubelets() async throws {
        let records = try Records()
        var worker = LoadPlan(who: "worker-1", traffic: TrafficProfile())
        let place = try await Self.freePlace()
        worker.kubelet = place
        let kubelet = try await LoadRun(worker, recorder: try records.recorder("worker-1"))
        var controller = LoadPlan(who: "controller-1", traffic: TrafficProfile())
        (controller.mapped, controller.streamsPerMapped) = ([place], 3)
        let load = try await LoadRun(controller, recorder: try records.recorder("controller-1"))
        try await Task.sleep(for: .seconds(1))
        try await load.stop()
        try await kubelet.stop()
        let all = try records.all("controller-1")
        #expect(all.count { $0.what == .opened } == 3 && all.count { $0.what == .done } == 3)
        #expect(all.filter { $0.what == .harm || $0.what == .ended }.isEmpty)
        #expect(Set(try records.all("worker-1").compactMap(\.id)).count == 3)
    }

    @Test("damage to a stream to a kubelet is diagnosed by its receiver, and the stream is replaced", arguments: [true, false])
    func damagedStream(isDownstream: Bool) async throws {
        let records = try Records()
        var worker = LoadPlan(who: "worker-1", traffic: TrafficProfile())
        let place = try await Self.freePlace()
        worker.kubelet = place
        let kubelet = try await LoadRun(worker, recorder: try records.recorder("worker-1"))
        let loss = Tampering.lose(at: 200, count: 1)
        let receiver = isDownstream ? "controller-1" : "worker-1"
        try await withRelay(to: Load.address(place), up: isDownstream ? .none : loss, down: isDownstream ? loss : .none) {
            relay in
            var controller = LoadPlan(who: "controller-1", traffic: TrafficProfile())
            controller.mapped = ["127.0.0.1:\(relay.port ?? 0)"]
            let load = try await LoadRun(controller, recorder: try records.recorder("controller-1"))
            try await eventually("a second stream", within: .seconds(30)) {
                try records.all("controller-1").count { $0.what == .opened } > 1
            }
            try await load.stop()
        }
        try await kubelet.stop()
        #expect(try records.all(receiver).first { $0.what == .harm }?.harm == .lost)
        #expect(try records.all("controller-1").contains { $0.what == .ended })
    }

    @Test func aPlanKeepsItsKeys() throws {
        let traffic =
            #"{"new":1,"get":2,"watches":3,"eventInterval":4,"execs":5,"lists":6,"listBytes":7,"uploads":8,"#
            + #""uploadBytes":9,"timeout":11,"mapped":12}"#
        let json = #"{"who":"w","mapped":[],"streamsPerMapped":1,"traffic":\#(traffic)}"#
        #expect(try JSONDecoder().decode(LoadPlan.self, from: Data(json.utf8)).traffic.timeout == 11)
    }

    private static func freePlace() async throws -> String {
        let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(channel.localAddress?.port)
        try await channel.close()
        return "127.0.0.1:\(port)"
    }

    @Test("an invalid address is refused", arguments: ["nonsense", "127.0.0.1", "host:80", "127.0.0.1:x"])
    func addresses(_ text: String) {
        #expect(throws: WorkloadError.self) { try Load.address(text) }
    }
}
