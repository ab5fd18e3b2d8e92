import Glibc
import TestKit

/// Injects faults into a test cluster.
struct TestClusterExecutor: FaultExecutor {
    let allowsOverlap = true
    private let cluster: TestCluster
    private let links: LinkFaults
    private let operations: Operations

    init(_ cluster: TestCluster) {
        self.cluster = cluster
        self.links = LinkFaults(cluster: cluster)
        self.operations = Operations(cluster.deployment)
    }

    private var deployment: Deployment { self.cluster.deployment }

    var candidates: TargetCandidates {
        var candidates = TargetCandidates(
            servers: self.operations.servers, clients: self.cluster.topology.clients.map(\.id),
            apiservers: self.cluster.topology.initialServers.map(\.apiserver))
        candidates.etcd = self.cluster.topology.etcd?.members.map(\.id) ?? []
        return candidates
    }

    func etcdLeader() async -> String? { await self.deployment.etcdLeader() }

    /// Faults come on schedule: `TargetResolver` already keeps a majority untouched.
    func waitUntilSafe() {}

    func inject(_ fault: ResolvedFault) async throws -> Undo? {
        guard let undo = try await Self.classifyingErrors({ try await self.begin(fault) }) else { return nil }
        return { try await Self.classifyingErrors(undo) }
    }

    /// A missing privilege or tool is no failure of gotunnel.
    private static func classifyingErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error as TestError where error.isUnsupported {
            throw FaultError.inconclusive(error.description)
        }
    }

    private func begin(_ fault: ResolvedFault) async throws -> Undo? {
        if fault.action.isNetworkFault { return try await self.links.inject(fault) }
        switch fault.action {
        case .rotateToken:
            try await self.operations.rotateToken()
            return nil
        case .dropFleet:
            await self.deployment.kill(TestCluster.fleet)
            return { try self.deployment.start(TestCluster.fleet) }
        default:
            var undos: [Undo] = []
            for victim in fault.victims.flatMap(self.cluster.processes) {
                if let undo = try await self.begin(fault.action, victim) { undos.append(undo) }
            }
            guard !undos.isEmpty else { return nil }
            // Concurrently, so that `for` holds for every victim, however long another takes to come back.
            return { [undos] in
                try await withThrowingDiscardingTaskGroup { group in for undo in undos { group.addTask(operation: undo) } }
            }
        }
    }

    private func begin(_ action: FaultAction, _ victim: String) async throws -> Undo? {
        switch action {
        case .kill, .killWithDisk:
            await self.deployment.kill(victim)
            if action == .killWithDisk { self.deployment.eraseState(of: victim) }
            return { try await self.revive(victim) }
        case .reboot:
            // Isolate it first: a host without power sends no FIN or RST.
            let reconnect = try self.links.isolate(victim)
            await self.deployment.kill(victim)
            return {
                try await reconnect?()
                try await self.revive(victim)
            }
        case .stop:
            self.deployment.signal(victim, SIGSTOP)
            return { self.deployment.signal(victim, SIGCONT) }
        case .cutFromEtcd:
            try await self.deployment.cutFromEtcd(victim)
            return { try await self.deployment.reconnectToEtcd(victim) }
        case .starve(let share):
            let limit = try self.withPID(of: victim) { try CPULimit(of: $0, share: share, leftovers: self.deployment.leftovers) }
            return { limit.end() }
        case .exhaustFiles(let more):
            let limit = try self.withPID(of: victim) { try FileDescriptorLimit(of: $0, more: more) }
            return { limit.end() }
        case .fillDisk:
            guard let disk = self.deployment.disks[victim] else { throw TestError("\(victim) has no disk of its own") }
            try TestError.markingUnsupported { try disk.fill() }
            return { disk.free() }
        case .clock(let rate):
            try await self.restart(victim, environment: TestError.markingUnsupported { try ClockRate(rate).environment })
            return { try await self.restart(victim, environment: [:]) }
        case .hang(let part):
            self.deployment.expectExit(of: victim)
            _ = try? await self.deployment.admin(victim, timeout: .seconds(1)).injectFault("block-\(part)")
            return { try await self.waitUntilBack(victim) }
        case .drain:
            let admin = self.deployment.admin(victim, timeout: .seconds(5))
            _ = try await admin.drain(wait: false)
            return { _ = try await admin.undrain() }
        case .restart:
            try await self.deployment.restart(victim)
            try await self.waitUntilBack(victim)
        case .upgrade: try await self.deployment.upgrade(victim)
        case .changeAccess: try await AccessChanges(self.deployment, servers: self.operations.servers, beside: victim).run()
        case .move: try await self.operations.move(victim)
        case .replaceVoter: try await self.operations.replaceVoter(victim)
        default: throw FaultError.inconclusive("\(action.name) does not apply to a single process")
        }
        return nil
    }

    private func withPID<Value>(of name: String, _ body: (pid_t) throws -> Value) throws -> Value {
        guard let pid = self.deployment.pid(name) else { throw TestError("\(name) is not running") }
        return try TestError.markingUnsupported { try body(pid) }
    }

    private func restart(_ name: String, environment: [String: String]) async throws {
        try await self.deployment.stop(name)
        try self.deployment.start(name, environment: environment)
        try await self.waitUntilBack(name)
    }

    /// Starts a killed process, unless that is systemd's job.
    private func revive(_ name: String) async throws {
        if !self.deployment.isSupervised(name), self.deployment.pid(name) == nil { try self.deployment.start(name) }
        try await self.waitUntilBack(name)
    }

    /// Servers and clients are back when they are ready, etcd when it has its quorum, apiservers as soon as they run.
    private func waitUntilBack(_ name: String) async throws {
        if EtcdLayout.memberIDs.contains(name) { try await self.deployment.waitForEtcd() }
        if self.cluster.topology.role(of: name) != nil { try await self.deployment.waitUntilReady(name, within: .seconds(40)) }
    }
}
