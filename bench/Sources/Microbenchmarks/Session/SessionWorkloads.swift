import NIOCore
import TunnelWire

/// Workloads with two connected sessions.
extension Workload {
    static let sessions = [
        Self.data("DATA of 64 KiB", readBytes: Limits.framePayload),
        Self.data("DATA of 128 B", readBytes: 128),
        Self.acknowledgement, Self.credit,
        Self.transfer(streams: 1), Self.transfer(streams: 8), Self.transfer(streams: 64),
        Self.stream, Self.resume,
    ]

    /// From a read to the program at the other end, excluding the replies.
    private static func data(_ name: String, readBytes: Int) -> Workload {
        Workload(name: name, unit: "DATA frame", units: 32) {
            let pair = Pair(streams: 1, readBytes: readBytes)
            return Steps(
                prepare: {
                    pair.answer()
                    pair.acknowledgeRest()
                },
                run: {
                    for _ in 0..<32 { pair.sendData() }
                    precondition(pair.acceptor.arrivals == 32)
                })
        }
    }

    /// An ACK of five full buffers (more than 256 KiB), from sending it until those buffers are freed.
    private static var acknowledgement: Workload {
        Workload(name: "ACK", unit: "ACK", units: 1) {
            let pair = Pair(streams: 1)
            return Steps(
                prepare: {
                    pair.answer()
                    for _ in 0..<5 { pair.sendData() }
                },
                run: {
                    let frames = pair.acceptor.pump(pair.dialer.take)
                    pair.dialer.pump(pair.acceptor.take)
                    precondition(frames == 1)
                })
        }
    }

    /// Uses the minimum window, so that each read makes credit due.
    private static var credit: Workload {
        Workload(name: "CREDIT", unit: "CREDIT", units: 1) {
            let pair = Pair(streams: 1, readBytes: Limits.initialCredit / 2, largestWindow: Limits.initialCredit)
            return Steps(
                prepare: {
                    pair.sendData()
                    pair.acceptor.pump(pair.dialer.take)
                    pair.acknowledgeRest()
                    pair.acceptor.consume()
                },
                run: {
                    let frames = pair.acceptor.pump(pair.dialer.take)
                    precondition(frames == 1)
                })
        }
    }

    /// A whole transfer, including ACK and CREDIT, framed as the scheduler chooses.
    private static func transfer(streams: Int) -> Workload {
        Workload(name: "transfer, streams: \(streams)", unit: "MiB", units: 4) {
            let pair = Pair(streams: streams)
            var moved = 0
            var goal = 0
            return Steps(
                prepare: { pair.acknowledgeRest() },
                run: {
                    goal += 4 << 20
                    while moved < goal { moved += pair.turn() }
                })
        }
    }

    /// A stream without data: OPEN, ACCEPTED, OPENED, and FIN both ways.
    private static var stream: Workload {
        Workload(name: "open and close a stream", unit: "stream", units: 16) {
            let pair = Pair()
            return Steps(
                prepare: {},
                run: {
                    for _ in 0..<16 {
                        let id = pair.dialer.open()
                        pair.turn()
                        pair.dialer.session.finish(id)
                        pair.turn()
                    }
                    precondition(pair.dialer.session.streamCount == 0)
                })
        }
    }

    /// Resumes with 4 MiB in flight when the link broke.
    private static var resume: Workload {
        Workload(name: "resume a session", unit: "DATA frame", units: 64) {
            let pair = Pair(streams: 1)
            return Steps(
                prepare: {
                    pair.turn()
                    for _ in 0..<64 {
                        pair.dialer.readSources()
                        pair.dialer.pump { _ in }
                    }
                },
                run: {
                    pair.replaceLink()
                    pair.dialer.pump(pair.acceptor.take)
                    precondition(pair.acceptor.arrivals == 64)
                })
        }
    }
}
