import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Tells when a link has become busy, without reading the clock for an idle one. Sans-IO.
struct BusyWatch {
    /// A link is busy once it has carried this many bytes within `time`, which is 64 kbit/s.
    private static let bytes: Int = 32 << 10
    private static let time: Duration = .seconds(4)

    private var markedBytes = 0
    private var markedAt: Instant = .now

    /// - Parameter bytes: all that the link has carried so far.
    mutating func isBusy(bytes: Int, now: @autoclosure () -> Instant) -> Bool {
        guard bytes &- self.markedBytes >= Self.bytes else { return false }
        let deadline: Instant = self.markedAt + Self.time
        self.markedBytes = bytes
        self.markedAt = now()
        return self.markedAt < deadline
    }
}

/// Measures a session's link while it is busy, and keeps the results. Bound to the session's event loop.
final class LinkMetering {
    var history = LinkHistory()

    private let timer = TimerQueue.Timer()
    /// Nil while the link is idle.
    private var meter: LinkMeter?

    func start(for driver: SessionDriver) {
        guard self.meter == nil, let first = Self.reading(of: driver) else { return }
        self.meter = LinkMeter(first)
        self.planReading(of: driver)
    }

    private func planReading(of driver: SessionDriver) {
        let due: Instant = driver.environment.now + LinkMeter.interval
        driver.environment.timers.set(self.timer, at: due) { [weak driver, weak link = driver.link] in
            guard let driver else { return }
            driver.metering?.read(driver, begunOn: link)
        }
    }

    private func read(_ driver: SessionDriver, begunOn link: LinkHandler?) {
        let isOver: Bool = self.meter?.isOver ?? true
        // The counts of another link begin at zero.
        guard !driver.isEnded, link === driver.link, !isOver, let reading = Self.reading(of: driver) else {
            self.meter = nil
            return
        }
        self.planReading(of: driver)
        guard let usage = self.meter?.add(reading) else { return }
        // TCP knows the queues, but only a PING sees beyond a proxy.
        let beyond: Duration = max(.zero, (driver.session.shortestRoundTrip() ?? .zero) - reading.shortestRoundTrip)
        self.history.note(own: usage, roundTrip: reading.roundTrip + beyond, now: reading.time, time: .now())
        driver.send(.usage(usage))
    }

    private static func reading(of driver: SessionDriver) -> LinkReading? {
        let now: Instant = driver.environment.now
        var reading: LinkReading = driver.session.reading(now: now)
        reading.busyTime = driver.environment.load.busyTime(now: now)
        return driver.link?.complete(reading)
    }
}

extension SessionDriver {
    /// The measurements of the last ten minutes; nil for a direction that has not been busy.
    package var measurements: (sent: PathMeasurement?, received: PathMeasurement?) {
        self.metering?.history.measurements(at: .now()) ?? (nil, nil)
    }

    /// The percentage that the line loses of what this end sends; nil unless it is lossy. It is measured from call to call.
    /// - Parameter pings: how many to send within `LossWatch.interval` if the sample is too small.
    package func measureLoss(pings: Int) -> Int? {
        let now: Instant = self.environment.now
        guard let link = self.link else { return nil }
        for number in 0..<pings where link.lossWatch?.wantsPings ?? false {
            self.environment.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(LossWatch.interval * number / pings)) {
                [weak self] in self?.probe()
            }
        }
        if let last = link.lossWatch?.last, now - last.time < LossWatch.interval { return link.lossWatch?.percentage }
        guard let reading = link.complete(LinkReading(time: now)) else { return nil }
        link.lossWatch = link.lossWatch ?? LossWatch(reading)
        link.lossWatch?.add(reading, isLimitedByLoss: self.measurements.sent?.throughput.bottleneck == .loss)
        return link.lossWatch?.percentage
    }

    /// The counts of the present link when `measureLoss` last read them.
    package var lossReading: LinkReading? { self.link?.lossWatch?.last }

    func meterIfBusy() {
        guard self.busyWatch.isBusy(bytes: self.linkBytes, now: self.environment.now), self.carrier == .main else { return }
        self.makeMetering().start(for: self)
    }

    func received(_ usage: LinkUsage) { self.makeMetering().history.note(remote: usage, now: self.environment.now) }

    private func makeMetering() -> LinkMetering {
        let metering: LinkMetering = self.metering ?? LinkMetering()
        self.metering = metering
        return metering
    }
}
