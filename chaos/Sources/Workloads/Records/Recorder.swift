import Foundation
import NIOCore
import Synchronization

/// Data that failed verification.
struct IntegrityError: Sendable, Equatable {
    var harm: Observation.Harm
    var why: String
}

/// Appends observations to a file as JSON Lines, on its own thread so that a workload never waits for the disk.
package final class Recorder: Sendable {
    /// The line that stands for observations which did not fit the queue, so that a gap is never silent.
    struct Gap: Codable {
        var dropped: Int
        var who: String
    }

    private static let maxQueued = 100_000

    let who: String
    private let file: FileHandle
    private let queue = Mutex<(observations: [Observation], dropped: Int)>(([], 0))
    private let stopRequested = DispatchSemaphore(value: 0)
    private let stopped = DispatchSemaphore(value: 0)

    package init(path: String, who: String) throws {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw WorkloadError("cannot write \(path): \(String(cString: strerror(errno))); choose another --output")
        }
        self.who = who
        self.file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        Thread.detachNewThread { [self] in
            while self.stopRequested.wait(timeout: .now() + .milliseconds(200)) == .timedOut { self.flush() }
            self.flush()
            self.stopped.signal()
        }
    }

    func record(
        _ kind: Observation.Kind, _ http: String, _ what: Observation.What, at t: NIODeadline = .now(), took: TimeAmount? = nil,
        why: String? = nil, harm: Observation.Harm? = nil, count: Int? = nil, id: String? = nil, by: String? = nil
    ) {
        let observation = Observation(
            t: t.inSeconds, who: self.who, kind: kind, http: http, what: what, took: took.map { max(0, $0.inSeconds) }, why: why,
            harm: harm, count: count, id: id, by: by)
        self.queue.withLock { queue in
            if queue.observations.count < Self.maxQueued { queue.observations.append(observation) } else { queue.dropped += 1 }
        }
    }

    /// - Parameter id: the request or stream that it happened to.
    func record(_ kind: Observation.Kind, _ http: String, _ error: IntegrityError, id: String? = nil) {
        self.record(kind, http, .harm, why: id.map { "\($0): \(error.why)" } ?? error.why, harm: error.harm, count: 1, id: id)
    }

    /// Writes what is queued and stops the thread. Call it once.
    package func finish() {
        self.stopRequested.signal()
        self.stopped.wait()
    }

    private func flush() {
        let (observations, dropped) = self.queue.withLock { queue in
            defer { queue = ([], 0) }
            return queue
        }
        let lines: [any Encodable] = observations + (dropped > 0 ? [Gap(dropped: dropped, who: self.who)] : [])
        let encoder = JSONEncoder()
        try? self.file.write(contentsOf: Data(lines.compactMap { try? encoder.encode($0) + [UInt8(ascii: "\n")] }.joined()))
    }
}
