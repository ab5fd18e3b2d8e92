import NIOCore
import NIOPosix
import Synchronization

/// Runs a traffic generator on a dedicated event loop, and lets any thread stop it before, during or after the run.
final class GeneratorLoop: Sendable {
    private let state = Mutex<(isStopped: Bool, stop: (@Sendable () -> Void)?)>((false, nil))

    func stop() {
        self.state.withLock { state in
            state.isStopped = true
            state.stop?()
        }
    }

    /// - Parameter start: starts the generator on the loop, and returns the function that stops it.
    func run<Report: Sendable>(
        _ start: @escaping @Sendable (any EventLoop, EventLoopPromise<Report>) -> () -> Void
    ) async throws -> Report {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.any()
        let report = loop.makePromise(of: Report.self)
        try await loop.submit {
            let stop = NIOLoopBound(start(loop, report), eventLoop: loop)
            self.state.withLock { $0.stop = { loop.execute { stop.value() } } }
            if self.state.withLock({ $0.isStopped }) { stop.value() }
        }.get()
        let result = try await report.futureResult.get()
        self.state.withLock { $0.stop = nil }
        try await group.shutdownGracefully()
        return result
    }
}
