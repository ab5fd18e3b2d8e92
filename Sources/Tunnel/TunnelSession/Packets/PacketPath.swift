import TunnelWire

/// One of the sessions that could carry a packet. The lowest is the best.
///
/// Ties are broken by rendezvous hashing (Thaler and Ravishankar, 1998). That keeps two Nodes on one path without any state, and
/// when a path fails, only its own traffic moves. Ports take no part: a worker's links share one access line, and several full
/// links would overrun it and all stall in loss recovery.
package struct PacketPath: Comparable, Sendable {
    package enum Fitness: Int, Sendable {
        case ready
        /// A PING is overdue.
        case silent
        /// Packets wait briefly for the session to resume.
        case unlinked
    }

    private let tier: Int
    private let weight: UInt64

    /// - Parameters:
    ///   - isDirect: the other end is the packet's destination.
    ///   - id: any number that stays the same for the path.
    package init(_ fitness: Fitness, isDirect: Bool, isDraining: Bool, id: Int, for packet: Packet) {
        self.tier = 3 * fitness.rawValue + (isDirect ? 0 : isDraining ? 2 : 1)
        let mixed =
            (UInt64(truncatingIfNeeded: id) ^ (UInt64(packet.source.digest) << 32 | UInt64(packet.destination.digest)))
            &* 0x9E37_79B9_7F4A_7C15
        self.weight = (mixed ^ mixed >> 29) &* 0xBF58_476D_1CE4_E5B9
    }

    package var isReady: Bool { self.tier < 3 }
    package var isLinked: Bool { self.tier < 3 * Fitness.unlinked.rawValue }

    package static func < (left: PacketPath, right: PacketPath) -> Bool { (left.tier, left.weight) < (right.tier, right.weight) }
}
