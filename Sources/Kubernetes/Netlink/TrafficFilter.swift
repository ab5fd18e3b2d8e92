import CNetlink
import Glibc

/// One of gotunnel's filters in an interface's `clsact` qdisc, as in tc(8).
package struct TrafficFilter: Sendable, Equatable {
    package enum Direction: UInt32, CaseIterable, Sendable {
        case ingress = 0xFFFF_FFF2
        case egress = 0xFFFF_FFF3
    }

    package struct Place: Hashable, Sendable {
        package let interface: UInt32
        package let direction: Direction
        package let handle: UInt32

        package init(interface: UInt32, _ direction: Direction, handle: UInt32) {
            self.interface = interface
            self.direction = direction
            self.handle = handle
        }
    }

    /// A packet for an interface that is gone is dropped.
    package enum Action: Sendable, Equatable {
        /// The packet leaves by that interface instead.
        case send(by: UInt32)
        /// A copy does, and the packet goes on.
        case copy(to: UInt32)
        /// The packet arrives on that interface instead.
        case deliver(on: UInt32)
        /// The packet ends here, and its sender counts no error.
        case consume
    }

    /// The priority tells these filters from other programs'.
    static let priority: UInt32 = 0x6774

    package let place: Place
    private let classifier: Classifier
    private let action: Action

    package init(at place: Place, _ classifier: Classifier, _ action: Action) {
        self.place = place
        self.classifier = classifier
        self.action = action
    }

    /// Adds it, or replaces the one in its place at once.
    var message: NetlinkMessage {
        // Without an action, the program's result is the verdict. Otherwise it only says whether the action applies.
        let program: [sock_filter] =
            self.action == .consume
            ? self.classifier.program(onMatch: TC_ACT_STOLEN, otherwise: TC_ACT_UNSPEC)
            : self.classifier.program(onMatch: -1, otherwise: 0)
        let effect: NetlinkAttribute =
            switch self.action {
            case .send(let interface): Self.mirred(TCA_EGRESS_REDIR, to: interface, then: TC_ACT_STOLEN)
            case .copy(let interface): Self.mirred(TCA_EGRESS_MIRROR, to: interface, then: TC_ACT_UNSPEC)
            case .deliver(let interface): Self.mirred(TCA_INGRESS_REDIR, to: interface, then: TC_ACT_STOLEN)
            case .consume: .init(TCA_BPF_FLAGS, .host(UInt32(TCA_BPF_FLAG_ACT_DIRECT)))
            }
        let options: [NetlinkAttribute] = [
            .init(TCA_BPF_OPS_LEN, .host(UInt16(program.count))), .init(TCA_BPF_OPS, program.withUnsafeBytes { Array($0) }),
            effect,
        ]
        return self.place.message(RTM_NEWTFILTER, flags: NLM_F_CREATE | NLM_F_REPLACE, [.init(TCA_OPTIONS, nesting: options)])
    }

    private static func mirred(_ kind: CInt, to interface: UInt32, then verdict: CInt) -> NetlinkAttribute {
        var parameters = tc_mirred()
        parameters.action = verdict
        parameters.eaction = kind
        parameters.ifindex = interface
        let options = NetlinkAttribute(TCA_MIRRED_PARMS, withUnsafeBytes(of: parameters) { Array($0) })
        let action: [NetlinkAttribute] = [.init(TCA_ACT_KIND, .text("mirred")), .init(TCA_ACT_OPTIONS, nesting: [options])]
        return .init(TCA_BPF_ACT, nesting: [.init(1, nesting: action)])
    }
}

extension TrafficFilter.Place {
    func message(_ type: Int, flags: CInt = 0, _ attributes: [NetlinkAttribute] = []) -> NetlinkMessage {
        let info: UInt32 = TrafficFilter.priority << 16 | UInt32(UInt16(ETH_P_ALL).bigEndian)
        let header = TrafficControl.Header(
            interface: self.interface, handle: self.handle, parent: self.direction.rawValue, info: info)
        return header.message(type, flags: flags, [.init(TCA_KIND, .text("bpf"))] + attributes)
    }
}
