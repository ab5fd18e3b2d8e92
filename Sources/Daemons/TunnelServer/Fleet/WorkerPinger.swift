import AdminModel
import ClusterAPI
import NIOCore
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// `gotunnelctl ping` on a server. A probe through a peer takes the same sessions as a relayed stream.
final class WorkerPinger: Sendable {
    private let pending = Mutex<[UInt64: @Sendable (_ failure: String) -> Void]>([:])

    /// Longer than the peer waits for its client.
    private static let timeout = TimeAmount.seconds(5)

    /// One probe for each server that has a session with the worker, this one first.
    func ping(_ worker: String, _ shared: SharedState, _ loops: PerLoop<ServerLoop>) async throws -> [PingProbe] {
        try shared.expectSession(with: worker)
        var paths: [([String], EventLoopFuture<PingResult>)] = []
        if shared.directory.ownRecord(of: worker) != nil { paths.append(([shared.name, worker], Self.ping(worker, loops))) }
        for peer in shared.directory.holders(of: worker).map(\.server).sorted() {
            paths.append(([shared.name, peer, worker], self.ping(worker, through: peer, loops)))
        }
        var probes: [PingProbe] = []
        for (path, future) in paths {
            let result = try await future.get()
            probes.append(PingProbe(path: path, rttSeconds: result.roundTrip?.inSeconds, reason: result.reason))
        }
        return probes
    }

    func received(_ message: ByteBuffer, from peer: ServerName, _ loops: PerLoop<ServerLoop>) {
        guard let ping = try? PingMessage(message: message) else { return }
        switch ping.content {
        case .answer(let failure): self.finish(ping.id, failure)
        case .request(let client):
            Self.ping(client, loops).whenSuccess { [id = ping.id] result in
                let answer = PingMessage(id: id, content: .answer(failure: result.reason ?? "")).message
                loops.all[0].run { $0.relay.send(answer, to: peer) }
            }
        }
    }

    private static func ping(_ worker: String, _ loops: PerLoop<ServerLoop>) -> EventLoopFuture<PingResult> {
        let home = loops.home(of: worker)
        let promise = home.eventLoop.makePromise(of: PingResult.self)
        home.run { loop in
            guard let session = loop.sessions.session(named: worker) else {
                return promise.succeed(.failed("the session has ended"))
            }
            session.driver.ping { promise.succeed($0) }
        }
        return promise.futureResult
    }

    private func ping(_ worker: String, through peer: ServerName, _ loops: PerLoop<ServerLoop>) -> EventLoopFuture<PingResult> {
        let (first, id, sent) = (loops.all[0], UInt64.random(in: 0 ... .max), ContinuousClock.now)
        let promise = first.eventLoop.makePromise(of: PingResult.self)
        self.pending.withLock { $0[id] = { promise.succeed($0.isEmpty ? .answered(after: .now - sent) : .failed($0)) } }
        first.post { loop in
            guard loop.relay.reportingPeers.contains(peer) else {
                return self.finish(id, "\(peer) does not answer, or runs a version before 0.3.0")
            }
            loop.relay.send(PingMessage(id: id, content: .request(client: worker)).message, to: peer)
            first.eventLoop.scheduleTask(in: Self.timeout) { self.finish(id, "no answer from \(peer) within 5 s") }
        }
        return promise.futureResult
    }

    private func finish(_ id: UInt64, _ failure: String) { self.pending.withLock { $0.removeValue(forKey: id) }?(failure) }
}
