import TunnelPackets
import TunnelTransport
import TunnelWire

extension WorkerSwitch {
    /// The session with the server that relays packets to that worker.
    func carrier(to worker: NodeAddress) -> SessionDriver? {
        PairSignal.preferred.packet(from: self.address ?? 0, to: worker).flatMap(self.carrier(for:)) as? SessionDriver
    }

    func send(_ signal: PairSignal, to worker: NodeAddress, by link: SessionDriver?) {
        if let packet = signal.packet(from: self.address ?? 0, to: worker) { link?.send(signal: packet) }
    }
}
