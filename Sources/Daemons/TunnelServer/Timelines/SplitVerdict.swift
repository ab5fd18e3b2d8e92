import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import Support
import TunnelWire

/// What a server does and says about the controllers that a restore or a reverted snapshot has set apart from it. Pure.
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
        guard !detector.isRemoved(own, now: now) else {
            self.suspension = .removed
            return
        }
        let rivals: [Rival] = detector.rivals(of: own, now: now)
        let stance: SplitDetector.Stance = detector.stance(of: own, among: rivals, now: now)
        if stance != .active, own.isUntouched, let timeline = own.timeline { self.admitsWorkers = !timeline.isFromBackup }
        guard stance != .listening else {
            self.suspension = .listening
            return
        }
        guard !rivals.isEmpty else { return }
        for report in rivals.compactMap(\.report) { self.revokedElsewhere.formUnion(Self.revoked(by: report, among: records)) }
        let status: SplitStatus = self.describe(rivals, own, records, isSuspended: stance == .standingBack)
        self.status = status
        if status.suspended { self.suspension = .split("\(status.message); \(status.remedy)") }
    }

    private static func revoked(by rival: TimelineReport, among records: Records) -> [String] {
        guard let timeline = records.timeline, rival.timeline?.id != timeline.id, let tokens = rival.tokens else { return [] }
        // Only a state that has grown from the backup's can be lacking a token because it has revoked it.
        let isOriginal: Bool = rival.timeline?.id == timeline.parent && rival.committed > timeline.base
        let isCopy: Bool = rival.timeline.map { $0.parent == timeline.parent && $0.base >= timeline.base } ?? false
        guard isOriginal || isCopy else { return [] }
        let restored: Set<UInt32>? = records.restoredCredentials
        return Self.workers(of: records, missingFrom: tokens).filter { name in
            if let restored { return !restored.isDisjoint(with: records.credentials(of: name)) }
            // A restore by version 0.6.0 has left only its time.
            return records.worker(name).map { $0.since.milliseconds < timeline.term } ?? false
        }
    }

    private static func workers(of records: Records, missingFrom tokens: Set<UInt32>) -> [String] {
        records.names(of: .worker).filter { tokens.isDisjoint(with: records.credentials(of: $0)) }
    }

    private func describe(_ rivals: [Rival], _ own: TimelineReport, _ records: Records, isSuspended: Bool) -> SplitStatus {
        let others: [SplitStatus.Controller] = rivals.map(SplitStatus.Controller.init)
        let names: String = PrintableText.list(others.map(\.description), limit: Self.nameLimit)
        let forks: [TimelineReport] = rivals.compactMap(\.report).filter { $0.timeline?.id == own.timeline?.id }
        let cause: String = forks.count == rivals.count ? "an earlier state, as from a reverted snapshot," : "a restore"
        var message: String = "\(cause) has split the cluster: this controller is apart from \(names)"
        message += isSuspended ? ", and takes no changes" : ", which its changes do not reach"
        // Of a fork, neither side knows whether the other has revoked a worker or has never heard of it.
        let onlyHere: Set<String> = Set(forks.compactMap(\.tokens).flatMap { Self.workers(of: records, missingFrom: $0) })
        for (label, workers) in [("revoked only there", self.revokedElsewhere), ("enrolled only here", onlyHere)]
        where !workers.isEmpty {
            message += " (\(label): \(PrintableText.list(workers.sorted(), limit: Self.nameLimit)))"
        }
        let there: String = others.allSatisfy { $0.state == .restored } ? "restore --undo" : "leave --force"
        let here: String = own.isLoneRestore ? "restore --undo here" : "leave --force on each controller of this side"
        var remedy: String = "first run gotunnelctl enrolment export FILE on the side that you give up; "
        remedy += "to keep this side, run gotunnelctl \(there) there, wait 15 s until this clears"
        if !own.hasLeader, !own.isLoneRestore { remedy += ", give this side a leader as docs/tasks/split-cluster.md says" }
        remedy += ", and repeat that side's revocations; to keep that one, run gotunnelctl \(here)"
        remedy += "; last, delete the revoked workers from FILE, or they are admitted again, "
        remedy += "and run gotunnelctl enrolment import FILE on the side that stays"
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
        self.voter = voter.id
        self.history = view.records.history
        self.refused = view.refused
        self.removed = view.records.removedVoters
    }

    func addingTokens(of records: Records) -> TimelineReport {
        var report: TimelineReport = self
        report.tokens = records.credentials
        return report
    }
}
