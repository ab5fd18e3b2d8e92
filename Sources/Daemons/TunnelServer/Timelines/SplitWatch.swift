import Addresses
import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRuntime
import Logging
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// The driver of `SplitDetector`: exchanges reports with the servers that are apart from this one, and puts the verdict into effect.
final class SplitWatch: Sendable {
    private static let interval: Duration = .seconds(1)
    private static let timeout: Duration = .seconds(2)

    private let shared: SharedState
    private let access: AccessEnforcer
    private let voter: Voter
    private let detector = Mutex(SplitDetector())
    /// Where the control links have found another timeline since the last round.
    private let noticed = Mutex<Set<PeerAddress>>([])

    init(_ shared: SharedState, access: AccessEnforcer, voter: Voter) {
        self.shared = shared
        self.access = access
        self.voter = voter
    }

    // MARK: Meeting

    func noteOtherTimeline(at address: PeerAddress) { self.noticed.withLock { _ = $0.insert(address) } }

    /// Notes a HELLO that is not authenticated, which is all that a controller with a later cluster secret gets across.
    func note(_ hello: Hello, host: String? = nil) {
        let party: LocalParty = self.shared.proof.party
        guard hello.cluster == party.cluster, hello.installation != party.installation, party.timeline.separates(hello) else {
            return
        }
        self.meet(Rival(name: hello.name, installation: hello.installation, host: host), on: hello.timeline)
    }

    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws -> LinkResponse {
        let view: ClusterView = await self.shared.cluster.view()
        guard peer.hello.role == .server, let own = self.report(view) else {
            throw RequestRefusal("only the servers of a cluster compare their timelines")
        }
        self.meet(try TimelineReport(message: request.body), host: HostPort(peer.address)?.address?.unmapped.description)
        return LinkResponse(body: own.addingTokens(of: view.records).message)
    }

    private func meet(_ report: TimelineReport, host: String?) {
        guard report.installation != self.shared.proof.party.installation else { return }
        self.meet(
            Rival(name: report.name, installation: report.installation, host: host, report: report), on: report.timeline?.id)
    }

    private func meet(_ rival: Rival, on timeline: WireID?) {
        let isSurvivor: Bool = self.shared.proof.party.timeline.awaits(rival.installation, on: timeline)
        self.detector.withLock { $0.meet(rival, isSurvivor: isSurvivor, now: .now) }
    }

    private func report(_ view: ClusterView) -> TimelineReport? {
        TimelineReport(of: self.voter, installation: self.shared.proof.party.installation, in: view)
    }

    // MARK: Asking

    /// Runs from when the server listens until it is cancelled.
    func run() async throws {
        guard self.shared.settings.current.cluster != nil else { return }
        self.detector.withLock { $0.start(now: .now) }
        while true {
            let view: ClusterView = await self.shared.cluster.view()
            guard view.suspension != .removed else { return }
            await self.ask(self.takeAddresses(view), view)
            await self.judge()
            try await Task.sleep(for: Self.interval)
        }
    }

    private func takeAddresses(_ view: ClusterView) -> Set<PeerAddress> {
        var addresses: Set<PeerAddress> = self.noticed.withLock { noticed in
            defer { noticed = [] }
            return noticed
        }
        addresses.formUnion(view.suspects(own: self.voter, at: self.shared.settings.current.clusterAddresses, now: .now()))
        return addresses
    }

    private func ask(_ addresses: Set<PeerAddress>, _ view: ClusterView) async {
        guard !addresses.isEmpty, let own = self.report(view) else { return }
        let request = LinkRequest(.compareTimelines, body: own.addingTokens(of: view.records).message)
        await withDiscardingTaskGroup { tasks in
            for address in addresses.prefix(Limits.peerServers) { tasks.addTask { await self.send(request, to: address) } }
        }
    }

    private func send(_ request: LinkRequest, to address: PeerAddress) async {
        var link: RequestLink = self.shared.proof.requestLink()
        link.connectTimeout = Self.timeout
        do {
            let answer: RequestLink.Answer = try await link.send(
                request, host: address.host, port: Int(address.port), timeout: Self.timeout)
            self.meet(try TimelineReport(message: answer.body), host: address.host)
        } catch let failure as RequestLink.Failure {
            if let hello = failure.server { self.note(hello, host: address.host) }
        } catch {
            self.shared.logger.warning("peer broke the protocol", metadata: ["address": "\(address.text)", "reason": "\(error)"])
        }
    }

    // MARK: Acting

    /// The first call has to precede the first link.
    func judge() async {
        let view: ClusterView = await self.shared.cluster.view()
        guard self.shared.settings.current.cluster != nil, view.suspension != .removed, let own = self.report(view) else {
            return
        }
        let old: SplitVerdict = self.shared.split.current
        let new = SplitVerdict(self.detector.withLock { $0 }, own: own, records: view.records, now: .now)
        guard new.suspension != .removed else {
            self.shared.cluster.post(.removedElsewhere)
            return
        }
        if new.suspension != view.suspension { self.shared.cluster.post(.suspend(new.suspension)) }
        guard new != old else { return }
        self.shared.split.replace(with: new)
        self.shared.admission.setSuspension(new.admitsWorkers ? nil : new.suspension)
        self.access.review(workers: Array(new.revokedElsewhere.symmetricDifference(old.revokedElsewhere)))
        if let status = new.status, status != old.status {
            self.shared.logger.error("cluster is split", metadata: ["reason": "\(status.message)", "mend": "\(status.remedy)"])
        } else if new.status == nil, old.status != nil {
            self.shared.logger.notice("the other side of the split no longer answers")
        }
    }
}
