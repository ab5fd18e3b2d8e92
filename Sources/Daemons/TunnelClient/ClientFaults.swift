#if FAULTS
import Glibc

/// Fault injection, to test the watchdog.
extension GotunnelClient {
    package func injectFault(_ fault: String) async -> Bool {
        guard fault == "block-loop" else { return false }
        self.eventLoop.execute { while true { sleep(1_000) } }
        return true
    }
}
#endif
