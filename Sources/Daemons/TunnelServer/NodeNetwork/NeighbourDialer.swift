import Addresses
import Kubernetes
import NIOCore
import NodeNetwork
import Support

/// Finds out whether the other controllers are in this one's private network, where only its default route could lead to them.
///
/// On GCP, 10.128.0.11/32 has no route to 10.128.0.12 but the default, just like a controller at home. What tells them apart is
/// whether this cluster's apiserver answers there. The apiserver is dialled, and not the server, because it answers before a
/// controller has joined and while its server is stopped.
struct NeighbourDialer: Sendable {
    let device: NodeDevice
    let watcher: KubernetesWatcher
    let group: any EventLoopGroup

    private static let interval: Duration = .seconds(1)
    /// After a failure. A controller at another site never answers.
    private static let retryInterval: Duration = .seconds(10)
    /// Any Node can claim to be on the control plane.
    private static let dialLimit: Int = 16

    /// Runs until it is cancelled.
    func run() async {
        var failed: [IPAddress: ContinuousClock.Instant] = [:]
        repeat {
            failed = failed.filter { .now - $0.value < Self.retryInterval }
            let due: [IPAddress] = self.device.worthDialling(among: self.controllers).filter { failed[$0] == nil }
            await withTaskGroup(of: IPAddress?.self) { dials in
                for address in due.prefix(Self.dialLimit) { dials.addTask { await self.dial(address) ? nil : address } }
                for await case let address? in dials { failed[address] = .now }
            }
        } while await Task.pause(for: Self.interval)
    }

    /// The controllers that run a server come first.
    private var controllers: [IPAddress] {
        let controlPlane: [IPAddress] = self.watcher.withView {
            $0.nodes.objects.values.filter(\.isControlPlane).compactMap(\.internalIPv4)
        }
        return ((self.device.assignment?.controllers ?? []) + controlPlane).withoutDuplicates()
    }

    private func dial(_ address: IPAddress) async -> Bool {
        let isAnswered: Bool = await self.watcher.hasApiserver(at: address, group: self.group)
        if isAnswered { self.device.noteNeighbour(address) }
        return isAnswered
    }
}
