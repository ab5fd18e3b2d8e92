import NIOCore

/// What a stand-in apiserver or kubelet records: the requests that it accepts, and the damage that it receives. Bound to one
/// event loop.
final class ServerSide {
    private static let maxRemembered = 200_000

    let recorder: Recorder
    let cluster: StandInCluster?
    private let batcher: WriteBatcher
    private var accepted: Set<String> = []

    init(_ recorder: Recorder, cluster: StandInCluster? = nil, on loop: any EventLoop) {
        self.recorder = recorder
        self.cluster = cluster
        self.batcher = WriteBatcher(on: loop)
    }

    /// Records a request that must not be replayed. The checker finds replays across servers from these records.
    func accept(_ id: String, _ kind: Observation.Kind) {
        if !self.accepted.insert(id).inserted {
            self.recorder.record(kind, "1.1", IntegrityError(harm: .repeated, why: "the request was replayed"), id: id)
        }
        if self.accepted.count > Self.maxRemembered { self.accepted.removeAll() }
        self.recorder.record(kind, "1.1", .accepted, id: id, by: self.recorder.who)
    }

    /// The accepting side of an exec stream.
    func execHandler() -> PatternHandler {
        PatternHandler(role: .acceptor(name: self.recorder.who), pace: .standard, batcher: self.batcher, observer: Exec(self))
    }

    private final class Exec: PatternObserver {
        private let server: ServerSide
        private var id: String?

        init(_ server: ServerSide) { self.server = server }

        func patternOpened(by peer: String) {
            self.id = peer
            self.server.accept(peer, .exec)
        }

        func patternArrived() {}

        /// The dialer records every other ending.
        func patternEnded(_ ending: PatternEnding) {
            guard case .corrupt(let mismatch) = ending else { return }
            self.server.recorder.record(.exec, "1.1", mismatch.integrityError, id: self.id)
        }
    }
}
