import Glibc
import Support

/// CLOCK_MONOTONIC, which systemd uses for timeouts and reloads. It does not advance during suspend.
package enum MonotonicTime {
    package static var now: Instant {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}

extension Duration {
    /// systemd's unit for durations; never negative.
    var wholeMicroseconds: UInt64 { UInt64(clamping: self.wholeNanoseconds / 1000) }
}
