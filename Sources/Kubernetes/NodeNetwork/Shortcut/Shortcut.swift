import Glibc
import Logging
import NIOPosix
import Netlink
import Settings
import Synchronization
import TunnelPackets

/// Keeps the TAP device, its filters and the `ShortcutTable` in line with the node network and the CNI's devices.
///
/// The device ends with the process. Calls must not overlap.
final class Shortcut: Sendable {
    private struct State {
        var kernel = ShortcutKernel()
        /// The index of the TAP device that this process has open.
        var tap: UInt32?
        var refusal: (error: KernelError, until: ContinuousClock.Instant)?
    }

    /// Each attempt creates a device, and may have the kernel look for a module.
    private static let retryInterval: Duration = .seconds(60)

    private let state = Mutex(State())
    private let obstacle = Mutex<ShortcutKernel.Obstacle?>(.noOverlay)
    private let packets: PacketDevice
    private let logger: Logger

    init(_ packets: PacketDevice, logger: Logger) {
        self.packets = packets
        self.logger = logger
    }

    var isInUse: Bool { self.obstacle.withLock { $0 == nil } }

    /// - Parameter applied: nil if the node network is down, or is about to be.
    func update(_ applied: NodeReconciler.Applied?, consumers: [PacketDevice.Consumer]) async {
        var obstacle: ShortcutKernel.Obstacle?
        do throws(ShortcutKernel.Obstacle) {
            let plan: ShortcutPlan = try await Self.blocking { () throws(ShortcutKernel.Obstacle) in
                try ShortcutKernel.plan(for: applied)
            }
            try await self.open(plan, consumers: consumers)
        } catch {
            obstacle = error
            await self.close()
        }
        guard self.obstacle.withLock({ $0 != obstacle }) else { return }
        self.obstacle.withLock { $0 = obstacle }
        if let obstacle {
            self.logger.info("pods' packets take no shortcut past the overlay", metadata: ["reason": "\(obstacle)"])
        } else {
            self.logger.info("pods' packets take the shortcut past the overlay")
        }
    }

    private func open(_ plan: ShortcutPlan, consumers: [PacketDevice.Consumer]) async throws(ShortcutKernel.Obstacle) {
        if let refusal = self.state.withLock({ $0.refusal }), .now < refusal.until { throw .kernel(refusal.error) }
        do throws(KernelError) {
            if let descriptor = try await Self.blocking(self.openDeviceIfGone) {
                do { try await self.packets.attachShortcut(descriptor, consumers: consumers) } catch {
                    throw KernelError("cannot read \(NodeNetworkSettings.shortcutInterface): \(error)")
                }
            }
            try await Self.blocking { () throws(KernelError) in try self.install(plan) }
        } catch {
            // A device that has vanished meanwhile may be back at the next check.
            if error.code != ENODEV { self.state.withLock { $0.refusal = (error, .now + Self.retryInterval) } }
            throw .kernel(error)
        }
    }

    /// Blocks.
    @Sendable private func openDeviceIfGone() throws(KernelError) -> CInt? {
        let index: UInt32? = try Interface.named(NodeNetworkSettings.shortcutInterface)?.index
        return index != nil && index == self.state.withLock(\.tap) ? nil : try TUN.openTAP(NodeNetworkSettings.shortcutInterface)
    }

    /// Blocks.
    private func install(_ plan: ShortcutPlan) throws(KernelError) {
        guard let tap = try Interface.named(NodeNetworkSettings.shortcutInterface),
            let tun = try Interface.named(NodeNetworkSettings.interface)
        else { throw KernelError("find the devices", errno: ENODEV) }
        try tap.set(hardwareAddress: ShortcutTable.deviceAddress)
        try tap.bringUp(with: [:])
        self.packets.set(plan.table)
        try self.state.withLock { state throws(KernelError) in
            state.tap = tap.index
            try state.kernel.enforce(plan.filters(tap: tap.index, tun: tun.index))
        }
    }

    /// If the filters cannot be removed, the device stays for them, and the next call tries again.
    private func close() async {
        let isClear: Bool = await Self.blocking { self.state.withLock { (try? $0.kernel.enforce([])) != nil } }
        guard isClear else { return }
        await self.packets.detachShortcut()
        self.state.withLock { $0.tap = nil }
    }

    /// Cancellation must not skip it: a filter that stays would drop packets.
    private static func blocking<Value: Sendable, Failure: Error>(
        _ body: @escaping @Sendable () throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
            NIOThreadPool.singleton.submit { _ in continuation.resume(returning: Result(catching: body)) }
        }
        return try result.get()
    }
}
