import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import Support
import TunnelWire

/// What a server does and says about the controllers that a restore has set apart from it. Pure.
struct SplitVerdict: Equatable {
    private static let nameLimit: Int = 5

    private(set) var suspension: Suspension?
    /// Nil unless the cluster is split.
    private(set) var status: SplitStatus?
    /// A backup may have revoked workers in it, so none is admitted before it is known to be the best state there is.
    private(set) var admitsWorkers: Bool = true
    /// The restored workers whose tokens the other side has revoked since the backup.
    private(set) var revokedElsewhere: Set<String> = []

    init() {}

    init(_ detector: SplitDetector, own: TimelineReport, records: Records, now: Instant) {
        let rivals: [Rival] = detector.rivals(of: own, now: now)
        let stance: SplitDetector.Stance = detector.stance(of: own, among: rivals, now: now)
        if stance != .active, own.isUntouched, let timeline = own.timeline { self.admitsWorkers = !timeline.isFromBackup }
        guard stance != .listening else {
            self.suspension = .listening
            return
        }
        guard !rivals.isEmpty else { return }
        for report in rivals.compactMap(\.report) { self.revokedElsewhere.formUnion(Self.revoked(by: report, among: records)) }
        let status: SplitStatus = self.describe(
            rivals.map(SplitStatus.Controller.init), own, isSuspended: stance == .standingBack)
        self.status = status
        if status.suspended { self.suspension = .split("\(status.message); \(status.remedy)") }
    }

    private static func revoked(by rival: TimelineReport, among records: Records) -> [String] {
        guard let timeline = records.timeline, let tokens = rival.tokens else { return [] }
        // Only a state that has grown from the backup's can be lacking a token because it has revoked it.
        let isOriginal: Bool = rival.timeline?.id == timeline.parent && rival.committed > timeline.base
        let isCopy: Bool = rival.timeline.map { $0.parent == timeline.parent && $0.base >= timeline.base } ?? false
        guard isOriginal || isCopy else { return [] }
        return records.names(of: .worker).filter { name in
            guard let worker = records.worker(name), worker.since.milliseconds < timeline.term else { return false }
            return tokens.isDisjoint(with: worker.tokenDigests(name: name))
        }
    }

    private func describe(_ others: [SplitStatus.Controller], _ own: TimelineReport, isSuspended: Bool) -> SplitStatus {
        let names: String = PrintableText.list(others.map(\.description), limit: Self.nameLimit)
        var message: String = "a restore has split the cluster: this controller is apart from \(names)"
        message += isSuspended ? ", and takes no changes" : ", which its changes do not reach"
        if !self.revokedElsewhere.isEmpty {
            message += " (revoked only there: \(PrintableText.list(self.revokedElsewhere.sorted(), limit: Self.nameLimit)))"
        }
        let there: String = others.allSatisfy { $0.state == .restored } ? "restore --undo" : "leave --force"
        let here: String = own.isLoneRestore ? "restore --undo here" : "leave --force on each controller of this side"
        var remedy: String = "to keep this side, run gotunnelctl \(there) there, wait 15 s until this clears"
        remedy += ", and repeat that side's revocations; to keep that one, run gotunnelctl \(here)"
        return SplitStatus(others: others, suspended: isSuspended, message: message, remedy: remedy)
    }
}

extension SplitStatus.Controller {
    fileprivate init(_ rival: Rival) {
        let state: State =
            switch rival.report {
            case nil: .unknown
            case let report? where report.isLoneRestore: .restored
            case let report?: report.hasLeader ? .led : .leaderless
            }
        self.init(name: rival.name, host: rival.host, state: state)
    }
}

extension TimelineReport {
    /// This server's own report, without its tokens. Nil while it has no cluster.
    init?(of voter: Voter, installation: WireID, in view: ClusterView) {
        guard let leadership = view.leadership, let cluster = leadership.cluster else { return nil }
        self.init(
            name: voter.name, installation: installation, cluster: cluster, timeline: view.records.timeline,
            committed: view.committed)
        // A survivor hears of the restored leader a moment before it gets its state.
        self.hasLeader = leadership.leader != nil && leadership.term == view.committed.ballot.term
        self.isOnlyVoter = leadership.voters.voters == [voter]
    }

    func addingTokens(of records: Records) -> TimelineReport {
        var report: TimelineReport = self
        report.tokens = Set(records.names(of: .worker).flatMap { records.worker($0)?.tokenDigests(name: $0) ?? [] })
        return report
    }
}

extension MachineRecord {
    fileprivate func tokenDigests(name: String) -> [UInt32] {
        [self.key, self.nextKey].compactMap(\.self).map { TimelineReport.digest(worker: name, tokenID: $0.tokenID) }
    }
}
