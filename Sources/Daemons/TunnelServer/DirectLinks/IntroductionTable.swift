import Addresses
import ClusterAPI
import ClusterRecords
import Identity
import Support
import TunnelWire

/// Decides what this server tells its workers about each other, and whom a change concerns. Pure.
///
/// Each worker asks its own servers, and an answer depends only on what they replicate anyway. So servers exchange no messages
/// about a pair, and store nothing.
struct IntroductionTable: Sendable {
    /// What an answer is derived from, besides the locators.
    struct Cluster {
        var isEnabled: Bool
        var records: Records
        var nodes: NodeTable
        var mayConnect: (_ worker: String) -> Bool
    }

    enum Subject: Hashable {
        case name(String)
        /// One that no worker had.
        case address(NodeAddress)
    }

    private var locators: [String: [ServerName: Locator]] = [:]
    private var sites = SiteIndex()
    /// For each worker that has asked here, what its last answer depended on; and the reverse.
    private var subjects: [String: Set<Subject>] = [:]
    private var watchers: [Subject: Set<String>] = [:]
    /// The workers whose answer may be out of date.
    private(set) var stale: Set<String> = []

    /// The entries of all current answers.
    var count: Int { self.subjects.values.reduce(0) { $0 + $1.count } }

    /// - Parameter claims: nil when that server's session with the worker is over.
    mutating func set(_ claims: RouteClaims?, of worker: String, at server: ServerName) {
        guard self.locators[worker]?[server] != claims?.locator else { return }
        let old: Locator? = self.locator(of: worker)
        self.locators[worker, default: [:]][server] = claims?.locator
        self.locators.removeIfEmpty(worker)
        guard self.locator(of: worker) != old else { return }
        self.invalidate(.name(worker))
        // Ordinary Nodes reach their neighbours without the device.
        let isOrdinaryNode: Bool = claims?.isOrdinaryNode ?? false
        let moved: [String] = self.sites.set(isOrdinaryNode ? nil : self.locator(of: worker), of: worker)
        self.stale.formUnion(moved.filter { self.subjects[$0] != nil })
    }

    mutating func invalidate(_ subject: Subject) {
        self.stale.formUnion(self.watchers[subject] ?? [])
        if case .name(let worker) = subject, self.subjects[worker] != nil { self.stale.insert(worker) }
    }

    mutating func invalidateAll() { self.stale.formUnion(self.subjects.keys) }

    mutating func asked(by worker: String) {
        self.subjects[worker] = self.subjects[worker] ?? []
        self.stale.insert(worker)
    }

    mutating func forget(_ worker: String) { self.watch(nil, for: worker) }

    mutating func takeStale() -> Set<String> {
        defer { self.stale = [] }
        return self.stale
    }

    /// - Parameter key: of the worker's enrolment; nil if its session has another credential.
    mutating func answer(_ report: PathReport, of worker: String, key: AuthenticationKey?, in cluster: Cluster) -> Introductions {
        let neighbours = Set(self.sites.neighbours(of: worker))
        let names: Set<String> = neighbours.union([report.lookup].compactMap(\.self))
        let addresses: Set<NodeAddress> = Set(report.paths.map(\.address) + names.compactMap { cluster.nodes.workers[$0] })
        let workers: [Introduction] = addresses.sorted().map { address in
            guard let name = cluster.nodes.worker(at: address), name != worker else {
                return Introduction(address: address, name: nil, verdict: .denied(.unknown))
            }
            var introduction = Introduction(address: address, name: name, verdict: Self.verdict(on: name, for: key, in: cluster))
            guard introduction.key != nil, var locator = self.locator(of: name) else { return introduction }
            // Without that address, the worker tries the private ones.
            if locator.dialledPort == 0, let own = self.locator(of: worker), locator.sharesSite(with: own) {
                locator.observed = []
            }
            introduction.locator = locator
            introduction.isNeighbour = neighbours.contains(name)
            return introduction
        }
        self.watch(Set(workers.map { $0.name.map(Subject.name) ?? .address($0.address) } + names.map(Subject.name)), for: worker)
        return Introductions(isEnabled: cluster.isEnabled && key != nil, workers: workers)
    }

    private static func verdict(on other: String, for key: AuthenticationKey?, in cluster: Cluster) -> Introduction.Verdict {
        guard cluster.isEnabled else { return .denied(.clusterSetting) }
        guard cluster.mayConnect(other) else { return .denied(.unknown) }
        guard let key, let record = cluster.records.worker(other) else { return .denied(.notEnrolled) }
        return .granted(key: key.pairKey(with: record.key))
    }

    /// Servers may see a worker at different addresses. All go by the same one of them.
    private func locator(of worker: String) -> Locator? { self.locators[worker]?.min { $0.key < $1.key }?.value }

    private mutating func watch(_ subjects: Set<Subject>?, for worker: String) {
        let former: Set<Subject> = self.subjects[worker] ?? []
        self.subjects[worker] = subjects
        for subject in former.subtracting(subjects ?? []) {
            self.watchers[subject]?.remove(worker)
            self.watchers.removeIfEmpty(subject)
        }
        for subject in subjects ?? [] { self.watchers[subject, default: []].insert(worker) }
    }
}

extension Locator {
    /// Behind the same router, or in a private network that also has the server.
    fileprivate func sharesSite(with other: Locator) -> Bool {
        self.observed == other.observed
            || [self, other].allSatisfy { !$0.isBehindNAT && IPAddress(packed: $0.observed)?.isPrivate == true }
    }

    /// Considers only IPv4.
    var isBehindNAT: Bool { !self.locals.contains { IPAddress(ipv4: $0.address).bytes == self.observed } }
}
