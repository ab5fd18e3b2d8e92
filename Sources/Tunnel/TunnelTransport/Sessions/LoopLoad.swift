import Glibc
import Support

/// How long an event loop's thread has run or waited for a CPU. Bound to that thread.
struct LoopLoad {
    /// All links of a loop share a reading that is this recent.
    private static let spacing: Duration = .milliseconds(50)

    private var last: (time: Instant, busy: Duration) = (.distantPast, .zero)

    mutating func busyTime(now: Instant) -> Duration {
        guard now >= self.last.time + Self.spacing else { return self.last.busy }
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        self.last = (now, .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec) + Self.runQueueTime())
        return self.last.busy
    }

    /// Zero if the kernel does not count it.
    private static func runQueueTime() -> Duration {
        let fields: [Substring] = SmallFile.text(at: "/proc/thread-self/schedstat")?.split(separator: " ") ?? []
        return .nanoseconds(fields.dropFirst().first.flatMap { Int64($0) } ?? 0)
    }
}
