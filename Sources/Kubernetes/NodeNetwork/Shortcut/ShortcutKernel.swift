import Glibc
import Netlink
import Settings

/// Reads and changes the shortcut's part of the kernel. Every method blocks.
struct ShortcutKernel: Sendable {
    /// Why pods' packets take the usual way.
    enum Obstacle: Error, Equatable, CustomStringConvertible {
        case switchedOff
        /// The node network is down, on trial, being upgraded or using the LAN.
        case unsettled
        case noOverlay
        case ebpf
        case otherProgram
        case kernel(KernelError)

        var description: String {
            switch self {
            case .switchedOff: "GOTUNNEL_OVERLAY_SHORTCUT is off"
            case .unsettled: "the node network is not in its usual state"
            case .noOverlay: "no VXLAN device of the CNI with a suitable MTU names a Node behind the tunnel"
            case .ebpf: "the CNI uses eBPF"
            case .otherProgram: "another program has a qdisc or a tc filter on \(NodeNetworkSettings.interface) or the overlay"
            case .kernel(let error) where error.code == ENOENT || error.code == EOPNOTSUPP:
                "\(error); the kernel needs the modules sch_ingress, cls_bpf and act_mirred"
            case .kernel(let error): "\(error)"
            }
        }
    }

    private static let isSwitchedOff: Bool = getenv("GOTUNNEL_OVERLAY_SHORTCUT").map { String(cString: $0) } == "off"
    /// Their programs run before tc's filters, where netlink does not show them.
    private static let ebpfDevices: Set<String> = [KnownInterface.ciliumHost, "bpfin.cali"]

    /// Nil until the first call has removed what an earlier process may have left.
    private var installed: [TrafficFilter]?

    /// - Parameter applied: nil if the node network is down.
    static func plan(for applied: NodeReconciler.Applied?) throws(Obstacle) -> ShortcutPlan {
        guard !Self.isSwitchedOff else { throw .switchedOff }
        guard let applied, applied.plan.input.fallback == .onStandby, !applied.plan.input.isOnTrial else { throw .unsettled }
        var devices: [VXLANDevice] = []
        var isShared: Bool = false
        var mtu: Int = 0
        do {
            for overlay in applied.plan.overlayDevices {
                if let interface = try Interface.named(overlay.name), let device = try VXLANDevice(reading: interface) {
                    devices.append(device)
                }
            }
            if !devices.isEmpty, let tun = try Interface.named(NodeNetworkSettings.interface) {
                mtu = tun.mtu
                isShared = try !TrafficControl(of: Set(devices.map(\.index) + [tun.index])).managedByOthers.isEmpty
            }
        } catch {
            throw .kernel(error)
        }
        guard Self.ebpfDevices.allSatisfy({ if_nametoindex($0) == 0 }) else { throw .ebpf }
        guard !isShared else { throw .otherProgram }
        let plan = ShortcutPlan([applied.state.ipv4, applied.ipv6].compactMap(\.self), devices: devices, mtu: mtu)
        guard !plan.isEmpty else { throw .noOverlay }
        return plan
    }

    /// Also restores a filter that another program has removed.
    mutating func enforce(_ filters: [TrafficFilter]) throws(KernelError) {
        if filters == self.installed {
            guard !filters.isEmpty else { return }
            let places = Set(filters.map(\.place))
            if try TrafficControl(of: Set(places.map(\.interface))).places == places { return }
        }
        self.installed = nil
        try Self.replaceFilters(with: filters)
        self.installed = filters
    }

    static func replaceFilters(with filters: [TrafficFilter]) throws(KernelError) {
        let own: [String] = [NodeNetworkSettings.interface, NodeNetworkSettings.shortcutInterface]
        let interfaces: [Interface] = try Interface.all().filter { $0.kind == "vxlan" || own.contains($0.name) }
        try TrafficControl(of: Set(interfaces.map(\.index))).replace(with: filters)
    }
}
