import Addresses
import NIOCore
import NIOPosix
import Support
import Synchronization

/// Finds out whether a kubelet answers at the address of a Node that `StrayNodes` suspects. A dial sends no data.
final class StrayDialer: Sendable {
    private struct State {
        var kubelets: Set<HostPort> = []
        var answers: [IPAddress: Bool] = [:]
    }

    private static let interval: Duration = .seconds(1)
    private static let retryInterval: Duration = .seconds(10)
    private static let dialLimit: Int = 64
    private static let timeout: TimeAmount = .seconds(2)

    private let state = Mutex(State())

    /// Replaces the kubelets to dial, and returns for each that was dialled whether it has ever answered.
    func answers(of kubelets: Set<HostPort>) -> [IPAddress: Bool] {
        let addresses = Set<IPAddress>(kubelets.compactMap(\.address))
        return self.state.withLock { state in
            state = State(kubelets: kubelets, answers: state.answers.filter { addresses.contains($0.key) })
            return state.answers
        }
    }

    /// Runs until it is cancelled. A new kubelet is dialled within a second, and a silent one after each `retryInterval`.
    func run(group: any EventLoopGroup, afterDials: @Sendable () -> Void) async {
        var lastRetry: ContinuousClock.Instant = .now
        repeat {
            let retries: Bool = .now - lastRetry >= Self.retryInterval
            if retries { lastRetry = .now }
            let due: [HostPort] = self.state.withLock { state in
                state.kubelets.filter { kubelet in kubelet.address.flatMap { state.answers[$0] }.map { !$0 && retries } ?? true }
            }
            guard !due.isEmpty else { continue }
            await withDiscardingTaskGroup { dials in
                // Shuffled, so that retries reach every kubelet.
                for kubelet in due.shuffled().prefix(Self.dialLimit) { dials.addTask { await self.dial(kubelet, group: group) } }
            }
            afterDials()
        } while await Task.pause(for: Self.interval)
    }

    private func dial(_ kubelet: HostPort, group: any EventLoopGroup) async {
        guard let address = kubelet.address, let target = try? SocketAddress(ipAddress: "\(address)", port: kubelet.port) else {
            return
        }
        let channel: (any Channel)? = try? await ClientBootstrap(group: group).connectTimeout(Self.timeout).connect(to: target)
            .get()
        channel?.close(promise: nil)
        self.state.withLock { $0.answers[address] = channel != nil }
    }
}
