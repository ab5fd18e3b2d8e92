import NIOCore

/// The requests of a load, each kind at its fixed rate. Bound to its event loop.
final class LoadRequests {
    /// Further requests of a kind fail at once.
    private static let maxInFlight = 4_000
    /// How long requests in flight may take after `stop`. Those that take longer count as neither done nor failed.
    private static let grace = TimeAmount.seconds(2)

    private let plan: LoadPlan
    private let dialer: Dialer
    private let shared: SharedConnection
    private let kept: KeptConnection
    private let recorder: Recorder
    private var pacers: [Pacer] = []
    private var inFlight: [Observation.Kind: Int] = [:]
    private var drained: EventLoopPromise<Void>?
    private var isClosed = false

    init(_ plan: LoadPlan, _ dialer: Dialer, _ shared: SharedConnection, _ recorder: Recorder) {
        self.plan = plan
        self.dialer = dialer
        self.shared = shared
        self.kept = KeptConnection(dialer)
        self.recorder = recorder
    }

    func start() {
        let traffic = self.plan.traffic
        self.start(.new, rate: traffic.new) { .echo(id: $0) }
        self.start(.get, rate: traffic.get) { .echo(id: $0) }
        self.start(.list, rate: traffic.lists) { .list(id: $0, blocks: max(1, traffic.listBytes / ApiPath.blockSize)) }
        self.start(.upload, rate: traffic.uploads) { .upload(id: $0) }
    }

    func stop() -> EventLoopFuture<Void> {
        for pacer in self.pacers { pacer.stop() }
        let drained = self.dialer.loop.makePromise(of: Void.self)
        self.drained = drained
        self.dialer.loop.assumeIsolated().scheduleTask(in: Self.grace) { self.close() }
        self.closeIfDrained()
        return drained.futureResult
    }

    private func start(_ kind: Observation.Kind, rate: Double, path: @escaping (_ id: String) -> ApiPath) {
        guard rate > 0 else { return }
        let pacer = Pacer(interval: TimeAmount(seconds: 1 / rate), loop: self.dialer.loop) { [unowned self] number, due in
            let usesHTTP2 = kind != .new && number.isMultiple(of: 2)
            self.send(kind, path("\(self.plan.who)/\(kind.rawValue)/\(number)"), usesHTTP2: usesHTTP2, due: due)
        }
        self.pacers.append(pacer)
        pacer.start()
    }

    private func send(_ kind: Observation.Kind, _ path: ApiPath, usesHTTP2: Bool, due: NIODeadline) {
        let http = usesHTTP2 ? "2" : "1.1"
        let exchange = Exchange(
            path, uploadBlocks: max(1, self.plan.traffic.uploadBytes / ApiPath.blockSize), due: due,
            timeout: TimeAmount(seconds: self.plan.traffic.timeout), loop: self.dialer.loop
        ) { exchange, failure in
            self.inFlight[kind, default: 0] -= 1
            if let mismatch = exchange.mismatch { self.recorder.record(kind, http, mismatch.integrityError) }
            guard !self.isClosed else { return }
            self.recorder.record(
                kind, http, failure == nil ? .done : .failed, at: due, took: .now() - due, why: failure, by: exchange.apiserver)
            self.closeIfDrained()
        }
        self.inFlight[kind, default: 0] += 1
        guard self.inFlight[kind, default: 0] <= Self.maxInFlight else { return exchange.end("too many requests in flight") }
        let fail: (any Error) -> Void = { exchange.end(FailureText.of($0)) }
        if usesHTTP2 {
            self.shared.openStream(ExchangeHandler(exchange, closesAfterResponse: false), onFailure: fail)
        } else if kind == .get {
            self.kept.perform(exchange)
        } else {
            self.dialer.connect(ExchangeHandler(exchange, closesAfterResponse: true)).assumeIsolated().whenFailure(fail)
        }
    }

    private func closeIfDrained() {
        if self.drained != nil, self.inFlight.values.allSatisfy({ $0 == 0 }) { self.close() }
    }

    private func close() {
        guard !self.isClosed else { return }
        self.isClosed = true
        self.shared.close()
        self.drained?.succeed()
    }
}
