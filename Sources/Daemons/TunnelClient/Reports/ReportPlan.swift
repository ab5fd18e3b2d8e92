import Support
import TunnelWire

/// Decides which servers are sent a REPORT. A healthy worker without direct traffic sends one an hour, from which a server
/// learns its clock. Sans-IO.
struct ReportPlan<Session: Hashable> {
    private struct Told {
        var report: DaemonReport
        var resumes: Int
        /// The wall clock in milliseconds, and the monotonic one, when it was sent.
        var time: Int64
        var at: Instant

        /// Whether the server's idea of this machine's clock is still good.
        func predicts(_ time: Int64, now: Instant) -> Bool {
            let elapsed: Duration = now - self.at
            let step: Int64 = time - self.time - Int64(elapsed.wholeMilliseconds)
            return elapsed < .seconds(3_600) && abs(step) < 10_000
        }
    }

    private var told: [Session: Told] = [:]
    private var direct: (sent: UInt64, received: UInt64) = (0, 0)

    mutating func countDirect(sent: UInt64, received: UInt64) {
        self.direct = (self.direct.sent &+ sent, self.direct.received &+ received)
    }

    /// - Parameter sessions: those that are linked, each with how often it has resumed.
    mutating func frames(
        for report: DaemonReport, to sessions: [(Session, resumes: Int)], time: Int64, now: Instant
    ) -> [(Session, WorkerReport)] {
        let earlier: [Session: Told] = self.told.takeAll()
        return sessions.compactMap { session, resumes in
            var frame = WorkerReport(report, time: time)
            frame.directSent = self.direct.sent
            frame.directReceived = self.direct.received
            self.direct = (sent: 0, received: 0)
            let hasTraffic: Bool = frame.directSent > 0 || frame.directReceived > 0
            // After a resume, either end may be a new process.
            if let known = earlier[session], known.report == report, known.resumes == resumes, known.predicts(time, now: now),
                !hasTraffic
            {
                self.told[session] = known
                return nil
            }
            self.told[session] = Told(report: report, resumes: resumes, time: time, at: now)
            return (session, frame)
        }
    }
}
