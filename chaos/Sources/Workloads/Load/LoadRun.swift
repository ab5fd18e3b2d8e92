import NIOCore
import NIOPosix

/// Runs a `LoadPlan` on its own event loop until it is stopped.
package final class LoadRun: Sendable {
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let load: NIOLoopBound<Load>
    private let recorder: Recorder

    /// Returns when every long stream is open.
    package init(_ plan: LoadPlan, recorder: Recorder) async throws {
        let loop = self.group.next()
        self.recorder = recorder
        do {
            if let kubelet = plan.kubelet {
                let server = try await loop.submit { NIOLoopBound(ServerSide(recorder, on: loop), eventLoop: loop) }.get()
                _ = try await Sockets.listen(on: Load.address(kubelet), loop: loop) { channel in
                    try channel.pipeline.syncOperations.addHandler(server.value.execHandler())
                }
            }
            let load = try await loop.submit { NIOLoopBound(try Load(plan, recorder, loop), eventLoop: loop) }.get()
            try await loop.flatSubmit { load.value.start() }.get()
            self.load = load
        } catch {
            try? await self.group.shutdownGracefully()
            throw error
        }
    }

    /// Starts no more requests, gives those in flight two seconds, finishes the long streams and flushes the recorder.
    package func stop() async throws {
        try await self.load.eventLoop.flatSubmit { self.load.value.stop() }.get()
        try await self.group.shutdownGracefully()
        self.recorder.finish()
    }
}

/// The long streams and requests of a plan. Bound to its event loop.
final class Load {
    private let recorder: Recorder
    private let loop: any EventLoop
    private let flows = FlowMeter()
    private var requests: LoadRequests?
    private var watches: [WatchStream] = []
    private var execs: [ExecStream] = []
    private var flowTimer: Pacer?
    /// Each completes when its stream first opens.
    private var openings: [EventLoopFuture<Void>] = []

    init(_ plan: LoadPlan, _ recorder: Recorder, _ loop: any EventLoop) throws {
        self.recorder = recorder
        self.loop = loop
        let (timeout, batcher) = (TimeAmount(seconds: plan.traffic.timeout), WriteBatcher(on: loop))
        let mapped = try plan.mapped.map { ($0, try Self.address($0)) }
        func addExecs(_ count: Int, to name: String, connect: @escaping ExecStream.Connect) {
            self.execs += (0..<count).map {
                ExecStream(name: "\(plan.who)/\(name)/\($0)", log: self.log(.exec, "1.1"), batcher: batcher, connect: connect)
            }
        }
        if let apiserver = plan.apiserver {
            let dialer = try Dialer(to: Self.address(apiserver), timeout: timeout, loop: loop) { recorder.record(.get, $0, $1) }
            let shared = SharedConnection(dialer)
            self.requests = LoadRequests(plan, dialer, shared, recorder)
            let clock = EventClock(interval: .milliseconds(Int64(plan.traffic.eventInterval)))
            self.watches = (0..<plan.traffic.watches).map { number in
                if number.isMultiple(of: 2) {
                    return WatchStream(clock: clock, log: self.log(.watch, "2"), connect: shared.openStream)
                }
                return WatchStream(clock: clock, log: self.log(.watch, "1.1")) {
                    dialer.connect($0).assumeIsolated().whenFailure($1)
                }
            }
            addExecs(plan.traffic.execs, to: "exec", connect: dialer.connect(exec:onFailure:))
        }
        for (name, address) in mapped {
            addExecs(plan.streamsPerMapped, to: name) { handler, onFailure in
                Sockets.client(on: loop, timeout: timeout) { try $0.addHandler(handler) }
                    .connect(to: address).assumeIsolated().whenFailure { onFailure(FailureText.of($0)) }
            }
        }
    }

    static func address(_ text: String) throws -> SocketAddress {
        let parts = text.split(separator: ":")
        guard parts.count == 2, let port = UInt16(parts[1]),
            let address = try? SocketAddress(ipAddress: String(parts[0]), port: Int(port))
        else { throw WorkloadError("\"\(text)\" is not an address; give an IPv4 address and a port") }
        return address
    }

    private func log(_ kind: Observation.Kind, _ http: String) -> StreamLog {
        let opened = self.loop.makePromise(of: Void.self)
        self.openings.append(opened.futureResult)
        return StreamLog(kind, http: http, self.recorder, self.flows, loop: self.loop) { opened.succeed() }
    }

    /// - Returns: a future that completes when every long stream has opened.
    func start() -> EventLoopFuture<Void> {
        self.flowTimer = Pacer(interval: .seconds(1), loop: self.loop) { [flows, recorder] _, _ in flows.flush(to: recorder) }
        self.flowTimer?.start()
        for watch in self.watches { watch.start() }
        for exec in self.execs { exec.start() }
        self.requests?.start()
        return .andAllSucceed(self.openings, on: self.loop)
    }

    func stop() -> EventLoopFuture<Void> {
        for watch in self.watches { watch.stop() }
        let pending = self.execs.map { $0.stop(on: self.loop) } + (self.requests.map { [$0.stop()] } ?? [])
        return EventLoopFuture.andAllComplete(pending, on: self.loop).assumeIsolated().map {
            self.flowTimer?.stop()
            self.flows.flush(to: self.recorder)
        }.nonisolated()
    }
}
