/// The pause before the next dial grows with the outage, so a path that returns is found after a fraction of that time.
package enum RedialPace {
    package static func pause(afterOutageOf outage: Duration, atMost limit: Duration) -> Duration {
        min(max(outage / 4, .milliseconds(100)), limit)
    }
}
