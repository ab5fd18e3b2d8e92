import AdminModel
import ClusterAPI
import Daemon
import NIOCore
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// `gotunnelctl ping` on a server. A probe through a peer takes the same sessions as a relayed stream.
final class WorkerPinger: Sendable {
    private let directory: ClusterDirectory
    private let sessions: PerLoop<SessionTable>
    private let relays: PerLoop<RelayService>
    private let pending = Mutex<[UInt64: @Sendable (_ failure: String) -> Void]>([:])

    /// Longer than the peer waits for its client.
    private static let timeout = TimeAmount.seconds(5)

    init(directory: ClusterDirectory, sessions: PerLoop<SessionTable>, relays: PerLoop<RelayService>) {
        self.directory = directory
        self.sessions = sessions
        self.relays = relays
    }

    /// One probe for each server that has a session with the worker, this one first.
    func ping(_ worker: String) async throws -> [PingProbe] {
        let name = self.directory.name
        var paths: [([String], EventLoopFuture<PingResult>)] = []
        if self.directory.ownRecord(of: worker) != nil { paths.append(([name, worker], self.probe(worker))) }
        for peer in self.directory.holders(of: worker).map(\.server).sorted() {
            paths.append(([name, peer, worker], self.probe(worker, through: peer)))
        }
        var probes: [PingProbe] = []
        for (path, future) in paths {
            let result = try await future.get()
            probes.append(PingProbe(path: path, result))
        }
        return probes
    }

    /// On a data session, which relayed streams and packets take.
    func ping(server: ServerName) async throws -> PingProbe {
        guard server != self.directory.name else { return PingProbe(path: [server], rttSeconds: 0, reason: nil) }
        let first: NIOLoopBound<RelayService> = self.relays.all[0]
        let promise: EventLoopPromise<PingResult> = first.eventLoop.makePromise()
        first.post { relay in
            guard let (_, driver) = relay.sessions.last(where: { $0.0 == server && $0.1.isAttached }) else {
                return promise.succeed(.failed("there is no link; see gotunnelctl peers"))
            }
            driver.ping { promise.succeed($0) }
        }
        let result: PingResult = try await promise.futureResult.get()
        return PingProbe(path: [self.directory.name, server], result)
    }

    func received(_ message: ByteBuffer, from peer: ServerName) {
        guard let ping = try? PingMessage(message: message) else { return }
        switch ping.content {
        case .answer(let failure): self.finish(ping.id, failure)
        case .request(let client):
            self.probe(client).whenSuccess { [id = ping.id] result in
                let answer = PingMessage(id: id, content: .answer(failure: result.reason ?? "")).message
                self.relays.all[0].run { $0.send(answer, to: peer) }
            }
        }
    }

    private func probe(_ worker: String) -> EventLoopFuture<PingResult> {
        let home = self.sessions.home(of: worker)
        let promise = home.eventLoop.makePromise(of: PingResult.self)
        home.run { table in
            guard let session = table.session(named: worker) else {
                return promise.succeed(.failed("the session has ended"))
            }
            session.driver.ping { promise.succeed($0) }
        }
        return promise.futureResult
    }

    private func probe(_ worker: String, through peer: ServerName) -> EventLoopFuture<PingResult> {
        let first = self.relays.all[0]
        let id = UInt64.random(in: 0 ... .max)
        let sent = ContinuousClock.now
        let promise = first.eventLoop.makePromise(of: PingResult.self)
        self.pending.withLock {
            $0[id] = { promise.succeed($0.isEmpty ? .answered(after: .now - sent, shortest: nil) : .failed($0)) }
        }
        first.post { relay in
            guard relay.responsivePeers.contains(peer) else {
                return self.finish(id, "\(peer) does not answer")
            }
            relay.send(PingMessage(id: id, content: .request(client: worker)).message, to: peer)
            first.eventLoop.scheduleTask(in: Self.timeout) { self.finish(id, "no answer from \(peer) within 5 s") }
        }
        return promise.futureResult
    }

    private func finish(_ id: UInt64, _ failure: String) { self.pending.withLock { $0.removeValue(forKey: id) }?(failure) }
}
