import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Identity
import Support
import TunnelTransport
import TunnelWire

/// One client's PATHS, and the server's answers to it. Bound to the client's event loop.
final class SessionPaths {
    private let client: String
    private let access: AccessSource
    private let nodes: NodeDirectory
    private let nodeLocator: NodeLocator
    private var lastAnswer: Introductions?
    var report: PathReport {
        didSet { if self.isActive { self.nodes.introducer.update { $0.asked(by: self.client) } } }
    }
    /// Whether the session carries packets. Only then is it answered.
    var isActive: Bool = false {
        didSet {
            guard self.isActive != oldValue else { return }
            self.nodes.introducer.update { self.isActive ? $0.asked(by: self.client) : $0.forget(self.client) }
        }
    }

    init(_ report: PathReport, of client: String, access: AccessSource, nodes: NodeDirectory, locator: NodeLocator) {
        self.nodeLocator = locator
        self.report = report
        self.client = client
        self.access = access
        self.nodes = nodes
    }

    private var isEnabled: Bool {
        self.access.rules.current.directLinks ?? self.access.enrolment.records.isOn(byDefault: .directLinks)
    }

    /// Returns what the registry is to hold.
    /// - Parameter source: the address of the client's link.
    func locator(seenAt source: String, place: WorkerPlace) -> Locator? {
        guard self.isActive, self.isEnabled, var locator = self.report.locator else { return nil }
        locator.observed = HostPort(source)?.address?.unmapped.bytes ?? []
        locator.dialledPort = UInt16(place.dial?.port ?? 0)
        return locator
    }

    /// - Parameter source: the address of the client's link.
    func answer(on driver: SessionDriver, from source: String, isEnrolled: Bool) {
        guard self.isActive, driver.isAttached else { return }
        let policy = self.access.rules.current.policy
        func mayHaveLinks(_ worker: String) -> Bool {
            let records: Records = self.access.enrolment.records
            // A direct link takes packets for one address only.
            return records.move(of: worker)?.carriedAddress == nil
                && self.access.rules.current.claims.refusalOfNodeNetwork(for: worker, in: records) == nil
        }
        // The state is read under the lock, so that a change is either seen or finds this worker among the watchers.
        var answer: Introductions = self.nodes.introducer.update { table in
            let cluster = IntroductionTable.Cluster(
                isEnabled: self.isEnabled && mayHaveLinks(self.client), records: self.access.enrolment.records,
                nodes: self.nodes.current,
                mayConnect: {
                    policy.mayConnect(client: $0).isAllowed && !self.access.split.current.revokedElsewhere.contains($0)
                        && mayHaveLinks($0)
                })
            return table.answer(
                self.report, of: self.client, key: isEnrolled ? cluster.records.worker(self.client)?.key : nil, in: cluster)
        }
        if answer.isEnabled {
            answer.networks = self.access.rules.current.networks
            answer.observedPort = UInt16(exactly: HostPort(source)?.port ?? 0) ?? 0
        }
        if let lookup = self.report.lookup, let found = self.nodeLocator.locate(lookup), let address = found.address?.node,
            WireName.isValid(found.name), self.nodes.current.owners[address] != nil
        {
            answer.resolution = .init(lookup: lookup, name: found.name, address: address, isWorker: found.kind == .worker)
            answer.resolution?.legs = self.nodes.legs.current.toward(found.name, now: .now())
        }
        if answer != self.lastAnswer {
            self.lastAnswer = answer
            driver.send(.introductions(answer))
        }
    }
}

extension PathReport {
    /// For `gotunnelctl routes` on a server: one row for all direct paths of the worker, and one for each other.
    func rows(of worker: String, in table: NodeTable, offline: Set<String>) -> [RouteRow] {
        let named: [(name: String, problem: String)] = self.paths.compactMap { path in
            table.worker(at: path.address).map { ($0, path.problem) }
        }.sorted { $0.0 < $1.0 }
        let direct: String = PrintableText.list(named.filter(\.problem.isEmpty).map(\.name), limit: 4)
        let relayed: [RouteRow] = named.filter { !$0.problem.isEmpty }.map { name, problem in
            var row = RouteRow(path: "\(worker) > \(name)", problem: problem)
            if offline.contains(name) { row.markOffline(name) }
            return row
        }
        return (direct.isEmpty ? [] : [RouteRow(path: "\(worker) > \(direct)", problem: nil)]) + relayed
    }
}
