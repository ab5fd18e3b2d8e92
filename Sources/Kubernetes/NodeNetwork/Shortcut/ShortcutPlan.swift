import Addresses
import Netlink
import TunnelPackets
import TunnelWire

/// Which frames take the shortcut of `ShortcutTable`, and the tc filters that lead them there. Pure.
///
/// Only TCP takes it, and never a SYN. So each connection still passes the firewalls' rules for the overlay's port, at both ends.
struct ShortcutPlan: Sendable, Equatable {
    private struct Overlay: Sendable, Equatable {
        let device: VXLANDevice
        /// The filters know a Node by the suffix of its address in the overlay. Sorted.
        let suffixes: [UInt32]
    }

    /// The first byte of a label for what a worker has sent. No device has such an address, because it is a group's.
    static let workerLabel: UInt8 = 0x03
    private static let nodeLabel: UInt8 = 0x02
    /// A controller may forward to the other Nodes, and cannot fragment IPv6. Its "packet too big" would reach only the kernel.
    private static let ipv6MinimumMTU: Int = 1_280

    private(set) var table = ShortcutTable()
    private var overlays: [Overlay] = []
    /// Whether packets must take the fallback route as soon as the daemon has died. Its filters outlast it, and drop what they
    /// redirect. So they only copy, and the packet itself goes on until it has been routed into the device.
    private var keepsOriginals: Bool = false

    var isEmpty: Bool { self.overlays.isEmpty }

    /// - Parameters:
    ///   - families: those that work.
    ///   - mtu: of the TUN device.
    init(_ families: [KernelState.Family], devices: [VXLANDevice], mtu: Int) {
        let ways: [Ways] = families.map(Ways.init)
        self.keepsOriginals = families.contains { $0.plan.fallback != nil }
        for device in devices where devices.count(where: { $0.address == device.address }) == 1 {
            let bySuffix = Dictionary(grouping: device.remotes, by: \.key.suffix)
            var suffixes: [UInt32] = []
            for (suffix, remotes) in bySuffix.sorted(by: { $0.key < $1.key }) {
                guard remotes.count == 1, let (remote, destination) = remotes.first,
                    let entry = ways.lazy.compactMap({ $0.entry(for: destination, on: device) }).first
                else { continue }
                // No filter could end an original's fragments, so its data would be sent twice.
                let mayBeFragmented: Bool = device.mtu + EthernetHeader.length + entry.path.overhead > mtu
                guard !(self.keepsOriginals && mayBeFragmented) else { continue }
                self.table.entries[.init(local: device.address, remote: remote)] = entry
                suffixes.append(suffix)
            }
            if !suffixes.isEmpty { self.overlays.append(Overlay(device: device, suffixes: suffixes)) }
        }
    }

    /// Where one family's overlay packets enter the tunnel.
    private struct Ways {
        private let family: KernelState.Family
        private let carried: RangeSet
        private let nonWorkers: Set<IPAddress>

        init(_ family: KernelState.Family) {
            self.family = family
            self.carried = family.list.carriedNodes
            self.nonWorkers = Set(family.plan.machines)
        }

        func entry(for destination: IPAddress, on device: VXLANDevice) -> ShortcutTable.Entry? {
            let plan: NodePlan = self.family.plan
            let node: IPAddress = self.family.list.announced[destination] ?? destination
            guard AddressFamily(node) == plan.family, self.carried.contains(node), !plan.ownAddresses.contains(node) else {
                return nil
            }
            // As the chain `senders` judges the outer packet.
            let isWorker: Bool = plan.input.isController || !self.nonWorkers.contains(node)
            let path = VXLANPath(
                from: PacketAddress(plan.source), to: PacketAddress(node), port: device.port, network: device.network,
                mtu: node.isIPv6 && !isWorker ? ShortcutPlan.ipv6MinimumMTU : nil)
            let kind: UInt8 = isWorker ? ShortcutPlan.workerLabel : ShortcutPlan.nodeLabel
            return ShortcutTable.Entry(path: path, label: MACAddress(prefix: UInt16(kind) << 8, suffix: device.index))
        }
    }

    // MARK: Filters

    /// In an order in which no packet is lost while they are installed.
    func filters(tap: UInt32, tun: UInt32) -> [TrafficFilter] {
        var filters: [TrafficFilter] = []
        func add(to interface: UInt32, _ direction: TrafficFilter.Direction, _ match: Classifier, _ action: TrafficFilter.Action)
        {
            let handle = UInt32(1 + filters.count { $0.place.interface == interface })
            filters.append(TrafficFilter(at: .init(interface: interface, direction, handle: handle), match, action))
        }
        for overlay in self.overlays {
            let index: UInt32 = overlay.device.index
            add(to: tap, .ingress, Classifier(anyOf: [[]], keys: [index], at: Self.sourceSuffixOffset), .deliver(on: index))
            for start in stride(from: 0, to: overlay.suffixes.count, by: Classifier.keyLimit) {
                let part = Overlay(
                    device: overlay.device, suffixes: Array(overlay.suffixes[start...].prefix(Classifier.keyLimit)))
                add(
                    to: index, .egress, Self.frames(of: part, in: [], at: 0),
                    self.keepsOriginals ? .copy(to: tap) : .send(by: tap))
                guard self.keepsOriginals else { continue }
                for family in AddressFamily.all(hasIPv6: true) {
                    add(to: tun, .egress, Self.originals(of: part, family), .consume)
                }
            }
        }
        return filters
    }

    private static let destinationSuffixOffset: Int = 2
    private static let sourceSuffixOffset: Int = 8

    /// What the overlay's device makes of the frames that `frames` has selected.
    private static func originals(of overlay: Overlay, _ family: AddressFamily) -> Classifier {
        let (header, udp): ([Classifier.Field], Int) = Self.ipHeader(family, carrying: .udp, at: 0)
        let vxlan: Int = udp + UDPHeader.length
        let wrapping: [Classifier.Field] = [
            .init(at: udp + 2, length: 2, is: overlay.device.port),
            .init(at: vxlan + 4, length: 4, is: overlay.device.network << 8),
        ]
        return Self.frames(of: overlay, in: header + wrapping, at: vxlan + VXLANPath.headerLength)
    }

    private static func frames(of overlay: Overlay, in outer: [Classifier.Field], at start: Int) -> Classifier {
        let alternatives: [[Classifier.Field]] = [AddressFamily.ipv4, .ipv6].map { family in
            let (header, tcp): ([Classifier.Field], Int) = Self.ipHeader(
                family, carrying: .tcp, at: start + EthernetHeader.length)
            let ethernet: [Classifier.Field] = [
                .init(at: start + 12, length: 2, is: family == .ipv4 ? EthernetHeader.ipv4Type : EthernetHeader.ipv6Type),
                .init(at: start + Self.sourceSuffixOffset, length: 4, is: overlay.device.address.suffix),
            ]
            let noSYN = Classifier.Field(at: tcp + 13, length: 1, mask: 0x02, is: 0)
            return outer + ethernet + header + [noSYN]
        }
        return Classifier(anyOf: alternatives, keys: overlay.suffixes, at: start + Self.destinationSuffixOffset)
    }

    /// A header without options or extensions, of a packet that is no fragment.
    private static func ipHeader(
        _ family: AddressFamily, carrying transport: Statement.Transport, at start: Int
    ) -> (fields: [Classifier.Field], end: Int) {
        guard family == .ipv4 else {
            let fields: [Classifier.Field] = [
                .init(at: start, length: 1, mask: 0xF0, is: 0x60), .init(at: start + 6, length: 1, is: transport.rawValue),
            ]
            return (fields, start + IPv6Header.length)
        }
        let fields: [Classifier.Field] = [
            .init(at: start, length: 1, is: 0x45), .init(at: start + 9, length: 1, is: transport.rawValue),
            .init(at: start + 6, length: 2, mask: 0x3FFF, is: 0),
        ]
        return (fields, start + IPv4Header.length)
    }
}
