import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

/// The server for `traffic requests` and `traffic streams`: an HTTPS listener and a pattern listener on one event loop.
package final class Backend: Sendable {
    package let httpsAddress: SocketAddress
    package let patternAddress: SocketAddress
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let counters = BackendCounters()

    package var stats: BackendStats { self.counters.stats }

    /// Returns when both listeners are bound. Port 0 picks a free port.
    ///
    /// - Parameters:
    ///   - name: an RFC 1123 name, sent in `X-Server` and in the header of streams.
    ///   - pace: the default for dialers that do not ask for one.
    package static func start(
        name: String, https: SocketAddress, pattern: SocketAddress, pace: PatternPace = .standard
    ) async throws -> Backend { try await Backend(name, https, pattern, pace) }

    private init(_ name: String, _ https: SocketAddress, _ pattern: SocketAddress, _ pace: PatternPace) async throws {
        let (loop, counters) = (self.group.any(), self.counters)
        let batcher = NIOLoopBoundBox.makeBoxSendingValue(WriteBatcher(on: loop), eventLoop: loop)
        do {
            let tls = try Sockets.serverTLS(name: name)
            self.httpsAddress = try await Sockets.listen(on: https, loop: loop) { channel in
                guard counters.accept(channel, at: .https) else { return channel.close(promise: nil) }
                let pipeline = channel.pipeline.syncOperations
                try pipeline.addHandler(NIOSSLServerHandler(context: tls))
                try pipeline.configureHTTPServerPipeline()
                try pipeline.addHandler(BackendHTTPHandler(name: name, counters: counters))
            }
            self.patternAddress = try await Sockets.listen(on: pattern, loop: loop, allowsHalfClose: true) { channel in
                guard counters.accept(channel, at: .pattern) else { return channel.close(promise: nil) }
                try channel.pipeline.syncOperations.addHandler(
                    PatternHandler(role: .acceptor(name: name), pace: pace, batcher: batcher.value, observer: Stream(counters)))
            }
        } catch {
            try? await self.group.shutdownGracefully()
            throw error
        }
    }

    /// Resets the open streams, so that they are not mistaken for finished ones, and closes everything else.
    package func stop() async throws {
        for channel in self.counters.patternChannels { channel.reset() }
        try await self.group.shutdownGracefully()
    }

    private final class Stream: PatternObserver {
        private let counters: BackendCounters
        /// A connection without a header is a health check, not a stream.
        private var isOpen = false

        init(_ counters: BackendCounters) { self.counters = counters }

        func patternOpened(by peer: String) {
            self.isOpen = true
            self.counters.count { $0.patternStreams += 1 }
        }

        func patternArrived() {}

        func patternEnded(_ ending: PatternEnding) {
            guard self.isOpen else { return }
            self.counters.count { stats in
                switch ending {
                case .finished: stats.finished += 1
                case .reset: stats.reset += 1
                case .eof: stats.eof += 1
                case .corrupt(let mismatch):
                    stats.corrupt += 1
                    stats.harms[mismatch.damage.name, default: 0] += 1
                }
            }
        }
    }
}
