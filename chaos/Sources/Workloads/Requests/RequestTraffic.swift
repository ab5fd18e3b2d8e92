import NIOCore

/// The parameters of `gotunnel-chaos traffic requests`.
package struct RequestsPlan: Sendable {
    /// The most requests on each path.
    package static let requestLimit = 1_000_000

    /// A client's listener, which leads to a backend through the tunnel.
    package let forward: SocketAddress
    /// A backend that is reached directly.
    package let control: SocketAddress
    /// The time between two requests on one path; at least 1 ms.
    package let interval: TimeAmount
    /// How long requests are started.
    package let duration: TimeAmount
    /// Counts from the time at which a request is due.
    package let timeout: TimeAmount

    package init(
        forward: SocketAddress, control: SocketAddress, interval: TimeAmount, duration: TimeAmount,
        timeout: TimeAmount = .seconds(10)
    ) {
        self.forward = forward
        self.control = control
        self.interval = max(interval, .milliseconds(1))
        self.duration = max(duration, .zero)
        self.timeout = timeout
    }

    /// The requests on both paths together.
    var count: Int {
        let each = (self.duration.nanoseconds + self.interval.nanoseconds - 1) / self.interval.nanoseconds
        return 2 * min(Int(each), Self.requestLimit)
    }
}

/// Sends short requests at a fixed rate, alternately through the tunnel and bypassing it.
///
/// Both paths share one event loop, so the generator's own overhead shows in the control too.
package struct RequestTraffic: Sendable {
    private let plan: RequestsPlan
    private let generator = GeneratorLoop()

    package init(_ plan: RequestsPlan) { self.plan = plan }

    /// Returns after the last response.
    package func run(started: @escaping @Sendable () -> Void = {}) async throws -> RequestsReport {
        let endpoints = try [self.plan.forward, self.plan.control].map {
            try Endpoint(
                host: $0.ipAddress ?? "", port: $0.port ?? 0, path: "/api/v1/namespaces/default/configmaps/chaos", usesTLS: true)
        }
        return try await self.generator.run { loop, report in
            defer { started() }
            return Run(self.plan, endpoints, loop, report).stop
        }
    }

    /// Starts no more requests; `run` still waits for those in flight.
    package func stop() { self.generator.stop() }

    private final class Run {
        /// Further requests fail at once.
        private static let maxInFlight = 4_000

        private let plan: RequestsPlan
        private let endpoints: [Endpoint]
        private let loop: any EventLoop
        private let report: EventLoopPromise<RequestsReport>
        /// Slightly ahead, so that the first request is not late.
        private let origin = NIODeadline.now() + .milliseconds(20)
        /// Nil once stopped.
        private var pacer: Pacer?
        private var inFlight = 0
        private var results: [RequestResult] = []

        init(_ plan: RequestsPlan, _ endpoints: [Endpoint], _ loop: any EventLoop, _ report: EventLoopPromise<RequestsReport>) {
            self.plan = plan
            self.endpoints = endpoints
            self.loop = loop
            self.report = report
            self.pacer = Pacer(interval: .nanoseconds(plan.interval.nanoseconds / 2), loop: loop) { number, due in
                if number < plan.count { self.send(number, due: due) } else { self.stop() }
            }
            self.pacer?.start(at: self.origin)
        }

        func stop() {
            self.pacer?.stop()
            self.pacer = nil
            self.reportIfDone()
        }

        private func send(_ number: Int, due: NIODeadline) {
            self.inFlight += 1
            let request = ShortRequest(due: due, timeout: self.plan.timeout, loop: self.loop) { request, failure in
                self.inFlight -= 1
                self.results.append(
                    RequestResult(
                        path: number.isMultiple(of: 2) ? .forward : .control, atMs: (due - self.origin).inMilliseconds,
                        tookMs: (.now() - due).inMilliseconds, connectedMs: request.connectedAt.map { ($0 - due).inMilliseconds },
                        tlsMs: request.securedAt.map { ($0 - due).inMilliseconds }, ok: failure == nil, error: failure,
                        server: request.server))
                self.reportIfDone()
            }
            guard self.inFlight <= Self.maxInFlight else { return request.fail("too many requests in flight") }
            request.send(to: self.endpoints[number % 2])
        }

        private func reportIfDone() {
            guard self.pacer == nil, self.inFlight == 0 else { return }
            self.report.succeed(
                RequestsReport(
                    startedAtMs: self.origin.inMilliseconds, intervalMs: self.plan.interval.inMilliseconds,
                    requests: self.results.sorted { $0.atMs < $1.atMs }))
        }
    }
}
