import Glibc
import TunnelPackets

/// `GOTUNNEL_OVERLAY_OFFLOAD`, which gives any kernel the path of another.
enum OffloadOverride: String {
    case off, padded, gro
    case single = "none"

    static let current: OffloadOverride? = getenv("GOTUNNEL_OVERLAY_OFFLOAD").flatMap { Self(rawValue: String(cString: $0)) }

    var headers: [DeviceHeader] { self == .padded ? [.tunnel, .basic] : [.basic] }

    var modes: [OffloadMode] {
        switch self {
        case .padded: [.paddedTunnel, .udp, .gro]
        case .off: [.udp]
        case .gro: [.gro]
        case .single: []
        }
    }
}
