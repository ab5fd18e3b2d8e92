import Support
import TunnelWire

/// Decides when to probe the paths to one worker, and makes samples of the echoes. Sans-IO.
struct PathMeter {
    typealias Path = PathChooser.Path

    private struct Reading {
        let bytes: UInt64
        let clock: UInt64
        let sent: Int
        let received: Int
    }

    /// With its echo, and TLS and TCP around both, a probe takes about 300 bytes. That and every fourth, which goes to another
    /// path, stay below 2 % of this.
    static let bytesPerProbe: Int = 32 << 10
    private static let probesPerAlternative: Int = 4
    private static let shortestInterval: Duration = .milliseconds(500)
    private static let pendingLimit: Int = 16

    /// Bytes sent and received, over all paths.
    private(set) var sent: Int = 0
    private(set) var received: Int = 0
    /// The part of `sent` that has taken another path, because the current one was silent.
    private var diverted: Int = 0
    private var path: Path = .servers
    private var last: (time: Instant, sent: Int) = (.distantPast, 0)
    private var estimate: (time: Instant, sent: Int) = (.distantPast, 0)
    private var serial: UInt32 = 0
    private var rounds: Int = 0
    private var pending: [(serial: UInt32, path: Path, time: Instant)] = []
    private var reading: Reading?
    private var heardAt: Instant = .distantPast
    private var isBacklogged: Bool = false
    private var interval: Duration = Self.shortestInterval

    mutating func count(sent: Int, received: Int, isDiverted: Bool = false) {
        if isDiverted { self.diverted += sent }
        self.sent += sent
        self.received += received
    }

    mutating func noteBacklog() { self.isBacklogged = true }

    /// The probes to send now.
    /// - Parameter pace: the heartbeat interval, if one of the two workers has a slow one. Trials ignore it, because they are rare.
    mutating func probes(for chooser: PathChooser, pace: Duration?, now: Instant) -> [(Path, PairSignal)] {
        self.interval = max(Self.shortestInterval, (chooser.roundTrip(of: chooser.current) ?? .zero) * 4)
        let isNew: Bool = self.path != chooser.current
        if isNew {
            self.path = chooser.current
            self.reading = nil
            self.heardAt = now
            self.pending.removeAll { $0.path == chooser.current }
        }
        // A path that has all but stopped would never get to its next probe.
        let isStuck: Bool =
            self.isBacklogged && !self.pending.contains { $0.path == self.path } && now >= self.last.time + self.interval * 4
        let isPaidFor: Bool = self.sent - self.last.sent >= Self.bytesPerProbe || isStuck
        let isDue: Bool =
            chooser.isInTrial
            ? isNew || now >= self.last.time + self.interval
            : isPaidFor && now >= self.last.time + max(self.interval, pace ?? .zero)
        guard isDue, chooser.options.count > 1 else { return [] }
        self.last = (now, self.sent)
        var paths: [Path] = [self.path]
        // The servers first, because a link has its heartbeats too.
        let others: [Path] = chooser.options.filter { $0 != self.path }.reversed()
        if self.rounds.isMultiple(of: Self.probesPerAlternative) {
            paths.append(others[self.rounds / Self.probesPerAlternative % others.count])
        }
        self.rounds += 1
        return paths.map { path in
            self.serial &+= 1
            self.pending = self.pending.suffix(Self.pendingLimit - 1) + [(self.serial, path, now)]
            return (path, .probe(serial: self.serial))
        }
    }

    /// Ends a trial whose path does not answer. Outside a trial, a path can be so slow that a probe waits for many seconds. What is
    /// sent meanwhile then stands in for what arrives, because it is no less.
    mutating func timePassed(now: Instant, into chooser: inout PathChooser) {
        guard self.path == chooser.current else { return }
        if chooser.isInTrial {
            if now > self.heardAt + self.interval * 3 { chooser.failTrial() }
            return
        }
        guard self.isBacklogged, let oldest = self.pending.first(where: { $0.path == self.path }),
            now > oldest.time + self.interval * 3, now >= self.estimate.time + self.interval
        else { return }
        let (time, sent): (Instant, Int) = self.estimate
        self.estimate = (time: now, sent: self.sent - self.diverted)
        guard time > oldest.time else { return }
        self.isBacklogged = false
        let rate: Double = Double(self.estimate.sent - sent) / (now - time).inSeconds
        chooser.observe(PathChooser.Sample(duration: now - time, rate: rate, roundTrip: now - oldest.time, isBacklogged: true))
    }

    /// - Parameter bytes: received by the probe's path alone. A silent link must get no credit for what has gone around it.
    static func echo(to serial: UInt32, bytes: Int, now: Instant) -> PairSignal {
        .echo(serial: serial, bytes: UInt64(clamping: bytes), clock: UInt64(truncatingIfNeeded: now.nanoseconds / 1_000))
    }

    /// Passes on what an echo shows. The other worker may send any numbers.
    mutating func receive(serial: UInt32, bytes: UInt64, clock: UInt64, now: Instant, into chooser: inout PathChooser) {
        guard let (_, path, time) = self.pending.first(where: { $0.serial == serial }) else { return }
        // Earlier ones on that path have been lost.
        self.pending.removeAll { $0.path == path && $0.time <= time }
        guard path == self.path, path == chooser.current else {
            chooser.observe(roundTrip: now - time, of: path)
            return
        }
        self.heardAt = now
        let isBacklogged: Bool = self.isBacklogged
        self.isBacklogged = false
        let new = Reading(bytes: bytes, clock: clock, sent: self.sent, received: self.received)
        let old: Reading? = self.reading
        self.reading = new
        guard let old, bytes >= old.bytes, clock > old.clock,
            let microseconds = UInt32(exactly: clock - old.clock)
        else {
            chooser.observe(roundTrip: now - time, of: path)
            return
        }
        let duration: Duration = .microseconds(microseconds)
        chooser.observe(
            PathChooser.Sample(
                duration: duration, rate: Double(bytes - old.bytes) / duration.inSeconds, roundTrip: now - time,
                isBacklogged: isBacklogged, isMostlyReceiving: new.received - old.received > 8 * (new.sent - old.sent)))
    }
}
