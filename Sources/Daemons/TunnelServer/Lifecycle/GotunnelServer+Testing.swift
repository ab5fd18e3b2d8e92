import ClusterAPI
import Glibc

/// Lets the harness fill the registry with more clients than it could run.
extension GotunnelServer {
    /// Publishes a registration that has no session; nil removes it.
    package func publishForTesting(client: String, _ record: ClientRecord?) {
        self.shared.directory.publish(client: client, record)
    }

    /// The other servers' registrations of a client, newest first.
    package func knownElsewhere(client: String) -> [ClientRecord] { self.shared.directory.owners(of: client).map(\.record) }

    /// The number of clients at other servers. Takes linear time.
    package func countElsewhere() -> Int { self.shared.directory.clientsElsewhere.count }
}

#if FAULTS
/// Blocks a thread, to test the watchdog.
extension GotunnelServer {
    package func injectFault(_ fault: String) async -> Bool {
        switch fault {
        case "block-loop": self.loops.all[0].eventLoop.execute { Self.hang() }
        case "block-control": self.cluster.engine.eventLoop.execute { Self.hang() }
        case "block-disk": self.cluster.engine.onDiskThread { Self.hang() }
        default: return false
        }
        return true
    }

    private static func hang() { while true { sleep(1_000) } }
}
#endif
