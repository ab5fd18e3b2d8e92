import CSystemd

/// How long systemd waits between two keep-alives before it kills the process (`WatchdogSec=` of the unit).
package struct WatchdogInterval: Equatable, Sendable {
    package let duration: Duration

    package init(_ duration: Duration) { self.duration = duration }

    /// Reads and unsets `$WATCHDOG_USEC` and `$WATCHDOG_PID`. Call before other threads start.
    ///
    /// - Returns: `nil` if the watchdog is not enabled for this process.
    package static func receive() throws(SystemdError) -> WatchdogInterval? {
        var microseconds: UInt64 = 0
        guard try checked("sd_watchdog_enabled", sd_watchdog_enabled(1, &microseconds)) else { return nil }
        return WatchdogInterval(.microseconds(Int64(clamping: microseconds)))
    }
}
