import TunnelTransport
import TunnelWire

/// Moves a worker's packets between its device and its sessions. Bound to the event loop.
package final class WorkerSwitch {
    package var address: NodeAddress?
    /// The sessions whose servers know that address, each with the addresses of its server's machine.
    package var carriers: [(link: any PacketLink, own: [NodeAddress])] = []
    private let device: any PacketSink

    package init(device: any PacketSink) { self.device = device }

    package func send(_ packets: [Packet]) {
        packets.forEachRun { first, run, isLast in
            var choice = LinkChoice(for: first)
            for (link, own) in self.carriers { choice.offer(link, isDirect: own.contains(first.destination)) }
            choice.send(run, isLast: isLast)
        }
    }

    package func receive(_ packets: [Packet]) {
        packets.forEachRun { first, run, _ in
            // The machine forwards packets, so any other destination would open its own network to the servers.
            guard first.destination == self.address else { return PacketMetrics.shared.dropped(.forbidden, run.count) }
            self.device.write(run)
        }
    }
}
