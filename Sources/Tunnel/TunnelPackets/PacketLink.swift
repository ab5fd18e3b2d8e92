import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A session that carries packets.
package protocol PacketLink: AnyObject {
    var isEnded: Bool { get }
    /// Whether the other end is in a live upgrade, and so about to return.
    var isPeerRestarting: Bool { get }
    func path(for packet: Packet, isDirect: Bool, now: Instant) -> PacketPath
    func send(_ packets: ArraySlice<Packet>, isLast: Bool)
}

extension SessionDriver: PacketLink {}

/// Hands packets to this machine's kernel.
package protocol PacketSink {
    func write(_ packets: ArraySlice<Packet>)
}

extension [Packet] {
    /// Calls `body` for each run of packets with the same source and destination. They share one routing decision.
    func forEachRun(_ body: (_ first: Packet, _ run: ArraySlice<Packet>, _ isLast: Bool) -> Void) {
        var rest: ArraySlice<Packet> = self[...]
        while let first = rest.first {
            let run: ArraySlice<Packet> = rest.prefix { $0.source == first.source && $0.destination == first.destination }
            rest = rest[run.endIndex...]
            body(first, run, rest.isEmpty)
        }
    }
}

/// The best of the links that it has been offered.
struct LinkChoice {
    private let packet: Packet
    let now: Instant = .now
    private var best: (link: any PacketLink, path: PacketPath)?

    init(for packet: Packet) { self.packet = packet }

    var isReady: Bool { self.best?.path.isReady ?? false }
    var isLinked: Bool { self.best?.path.isLinked ?? false }
    /// Packets then wait for the link. The LAN would carry them unencrypted.
    var isPeerRestarting: Bool { self.best?.link.isPeerRestarting ?? false }
    var link: (any PacketLink)? { self.best?.link }

    mutating func offer(_ link: (any PacketLink)?, isDirect: Bool) {
        guard let link, !link.isEnded else { return }
        let path: PacketPath = link.path(for: self.packet, isDirect: isDirect, now: self.now)
        if let best, best.path <= path { return }
        self.best = (link: link, path: path)
    }

    func send(_ packets: ArraySlice<Packet>, isLast: Bool) {
        guard let best else {
            PacketMetrics.shared.dropped(.noRoute, packets.count)
            return
        }
        best.link.send(packets, isLast: isLast)
    }
}
