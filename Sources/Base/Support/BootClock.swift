import Glibc

/// CLOCK_BOOTTIME: monotonic, and it goes on while the machine sleeps, as a lease does elsewhere.
package enum BootClock {
    package static var now: Instant {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}
