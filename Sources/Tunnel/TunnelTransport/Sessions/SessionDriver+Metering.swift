import Support
import TunnelSession
import TunnelWire

/// Measures a link while it is busy. An idle one costs nothing.
extension SessionDriver {
    final class Metering {
        let timer = TimerQueue.Timer()
        /// Nil while the link is idle.
        var meter: LinkMeter?
        var history = LinkHistory()
    }

    /// A link is busy once it has carried this many bytes within this time: 64 kbit/s.
    private static let busy: (bytes: Int, time: Duration) = (32 << 10, .seconds(4))

    /// Of the last ten minutes; nil for a direction that has not been busy.
    package var measurements: (sent: PathMeasurement?, received: PathMeasurement?) {
        self.metering?.history.measurements(at: .now()) ?? (nil, nil)
    }

    func meterIfBusy() {
        guard self.linkBytes &- self.meteringMark.bytes >= Self.busy.bytes else { return }
        let now: Instant = self.environment.now
        let since: Instant = exchange(&self.meteringMark, with: (self.linkBytes, now)).time
        guard self.metering?.meter == nil, self.carrier == .main, now < since + Self.busy.time, let first = self.reading() else {
            return
        }
        self.makeMetering().meter = LinkMeter(first)
        self.planReading()
    }

    func received(_ usage: LinkUsage) { self.makeMetering().history.note(remote: usage, now: self.environment.now) }

    private func makeMetering() -> Metering {
        let metering: Metering = self.metering ?? Metering()
        self.metering = metering
        return metering
    }

    private func reading() -> LinkReading? {
        let now: Instant = self.environment.now
        var reading: LinkReading = self.session.reading(now: now)
        reading.busyTime = self.environment.load.busyTime(now: now)
        return self.link?.complete(reading)
    }

    private func planReading() {
        self.environment.timers.set(self.makeMetering().timer, at: self.environment.now + LinkMeter.interval) {
            [weak self, weak link] in
            guard let self, let metering = self.metering else { return }
            // The counts of another link begin at zero.
            guard !self.isEnded, link === self.link, metering.meter?.isOver == false, let reading = self.reading() else {
                metering.meter = nil
                return
            }
            self.planReading()
            guard let usage = metering.meter?.add(reading) else { return }
            // TCP knows the queues, but only a PING sees beyond a proxy.
            let beyond: Duration = max(.zero, (self.session.shortestRoundTrip() ?? .zero) - reading.shortestRoundTrip)
            metering.history.note(own: usage, roundTrip: reading.roundTrip + beyond, now: reading.time, time: .now())
            if self.peerCapabilities & HelloCapability.usage != 0 { self.send(.usage(usage)) }
        }
    }
}
