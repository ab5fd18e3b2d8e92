import AdminModel
import Daemon
import Support
import TunnelWire

/// Another machine's wall clock, as its last report showed it. Pure.
///
/// The reading is tied to this machine's monotonic clock, so it stays right when this machine's wall clock is set.
struct RemoteClock: Sendable {
    /// In milliseconds since 1970.
    let time: Int64
    let readAt: Instant

    /// `doctor` calls such a difference a fault: invitations, certificates and Kubernetes' tokens begin to be refused.
    private static let tolerance: Int64 = 60_000

    /// The milliseconds by which it is ahead of this machine's; nil if the two agree well enough.
    func lead(over own: Int64, now: Instant) -> Int64? {
        let lead: Int64 = self.time + Int64((now - self.readAt).wholeMilliseconds) - own
        return abs(lead) >= Self.tolerance ? lead : nil
    }

    /// The text has whole minutes, so that it does not change with each report.
    static func finding(lead: Int64, over machine: String) -> DaemonReport.Finding {
        let amount: String = HumanText.duration((Double(abs(lead)) / 60_000).rounded() * 60)
        return .init(
            .clock, "is \(amount) \(lead > 0 ? "ahead of" : "behind") \(machine)'s; enable NTP on both (timedatectl set-ntp true)"
        )
    }

    /// The finding about this server's own clock. One peer that agrees shows that the fault is another's.
    static func finding(amongPeers peers: [ServerName: RemoteClock], own: Int64, now: Instant) -> DaemonReport.Finding? {
        let leads: [ServerName: Int64] = peers.compactMapValues { $0.lead(over: own, now: now) }
        guard leads.count == peers.count, let first = leads.min(by: { $0.key < $1.key }) else { return nil }
        return Self.finding(lead: -first.value, over: first.key)
    }
}
