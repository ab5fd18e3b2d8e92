import Addresses
import Glibc
import NIOCore
import NIOPosix
import Settings
import Support

/// Finds out whether a worker reaches the controllers' private addresses by its default route, as from another VLAN of the same
/// house. It opens a connection to one of a controller's own programs, and sends no data.
struct OwnWayDialer: Sendable {
    let device: NodeDevice
    let intercept: InterceptSettings

    private static let interval: Duration = .milliseconds(500)
    /// After a failure. A controller at another site never answers.
    private static let retryInterval: Duration = .seconds(60)
    private static let timeout: TimeAmount = .seconds(2)

    /// Runs until it is cancelled.
    func run() async {
        var failed: [HostPort: ContinuousClock.Instant] = [:]
        while await Task.pause(for: Self.interval) {
            failed = failed.filter { .now - $0.value < Self.retryInterval }
            let applied: NodeReconciler.Applied? = self.device.state.withLock { $0.applied }
            guard let applied, applied.plan.input.isWorker, applied.plan.facts.connectivity == .online else { continue }
            let due: [HostPort] = applied.state.ipv4.list.ways.worthDialling.filter { failed[$0] == nil }
            // Without its mark, a dial would enter the tunnel.
            guard !due.isEmpty, applied.plan.input.matchesSockets, applied.plan.facts.otherRules.rivalForLinkMark == nil else {
                continue
            }
            await withDiscardingTaskGroup { dials in for endpoint in due { dials.addTask { await self.dial(endpoint) } } }
            for endpoint in due { failed[endpoint] = .now }
        }
    }

    private func dial(_ endpoint: HostPort) async {
        guard let address = endpoint.address, let target = try? SocketAddress(ipAddress: "\(address)", port: endpoint.port) else {
            return
        }
        let bootstrap: ClientBootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(
            Self.timeout
        )
        .channelOption(.socket(Int(SOL_SOCKET), SO_MARK), value: Int(LinkMark.value(self.intercept)))
        // A failure is the other answer.
        guard let channel = try? await bootstrap.connect(to: target).get() else { return }
        channel.close(promise: nil)
        self.device.noteNeighbour(address)
    }
}
