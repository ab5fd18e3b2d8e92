import AdminClient
import AdminModel
import Doctor
import Enrolment
import Glibc
import Identity
import KubernetesSetup
import NIOCore
import Netlink
import Provisioning
import Settings
import Support
import TunnelWire

/// This machine: its files, systemd, the firewall, and the daemon's admin socket.
package struct LocalMachine: SetupTarget {
    /// Returns a client that dials as this worker's daemon does, and the servers' addresses.
    package typealias Dialer = @Sendable (_ worker: Installation) throws -> (client: EnrolmentClient, addresses: [PeerAddress])

    private static let resumeTimeout: Duration = .seconds(5)

    private let existing: Installation
    private let environment: ConfigEnvironment
    private let isDryRun: Bool
    private let deadline: ContinuousClock.Instant
    private let dialer: Dialer

    /// - Parameters:
    ///   - environment: the one in which the daemon reads its configuration.
    ///   - deadline: waits and trials go on at least until then.
    package init(
        _ existing: Installation, environment: ConfigEnvironment, isDryRun: Bool, deadline: ContinuousClock.Instant,
        dialer: @escaping Dialer
    ) {
        self.existing = existing
        self.environment = environment
        self.isDryRun = isDryRun
        self.deadline = deadline
        self.dialer = dialer
    }

    private var machine: Machine { self.existing.machine }
    private var admin: AdminClient { AdminClient(socket: self.machine.adminSocket(of: self.existing.role), timeout: .seconds(5)) }

    package func run(_ steps: [Step], reportingTo console: any SetupConsole) async throws {
        var executor = Executor(machine: self.machine, isDryRun: self.isDryRun, console: console, deadline: self.deadline)
        try await executor.run(steps)
    }

    package func holdInterruptions() -> AnyObject { Interruption() }

    package func tryKernel(for features: [KernelFeature]) async -> KernelFacts {
        let modules: [String] = KernelFeature.missing(among: features).compactMap(\.module)
        // Not every kernel loads a module on demand. The second try shows whether this has helped.
        if !modules.isEmpty, !self.isDryRun, self.machine.root.isEmpty {
            _ = try? await Subprocess.run(["modprobe", "--all"] + modules)
        }
        return KernelFacts(missing: KernelFeature.missing(among: features), releaseWithoutModules: Self.releaseWithoutModules)
    }

    /// A container, and a kernel with everything built in, have no modules of any release.
    private static var releaseWithoutModules: String? {
        let directory = "/lib/modules"
        let files = SystemFiles()
        guard let release = SmallFile.text(at: "/proc/sys/kernel/osrelease")?.filter({ !$0.isNewline }),
            let installed = (try? files.names(in: directory))?.filter({ files.exists("\(directory)/\($0)/kernel") })
        else { return nil }
        return installed.isEmpty || installed.contains(release) ? nil : release
    }

    package func lastFailure() async -> String? {
        guard self.machine.usesSystemd else { return nil }
        return await ServiceJournal.lastFailure(of: self.machine.unit(of: self.existing.role), since: "-1day")
    }

    package func daemonState() async -> DaemonState {
        do { return DaemonState(try await self.admin.status()) } catch { return .silent("\(error)") }
    }

    package func hasMissedRestart() async -> Bool {
        var file = stat()
        // A daemon that does not answer is started, or reported, by the steps.
        guard self.machine.usesSystemd, stat(self.machine.record(of: self.existing.role), &file) == 0,
            let started = try? await self.admin.status().process.startedAt
        else { return false }
        let written = Timestamp(milliseconds: Int64(file.st_mtim.tv_sec) * 1_000 + Int64(file.st_mtim.tv_nsec) / 1_000_000)
        return started < written && written <= .now()
    }

    package func restartInPlace() async throws -> Outcome {
        let admin = AdminClient(socket: self.admin.socket)
        let before: ProcessStatus = try await admin.status().process
        _ = try await admin.upgrade()
        _ = try await admin.successor(of: before)
        return .done
    }

    package func configuredNeeds() -> FirewallNeeds? { FirewallNeeds(ofConfigured: self.existing, in: self.environment) }

    package func firewall(for needs: FirewallNeeds) async -> FirewallChange {
        let steps: [Step] = await HostFirewalls.steps(for: needs, of: self.existing)
        guard steps.isEmpty, geteuid() == 0, needs != FirewallNeeds(), let listing = await FirewallListing.read() else {
            return FirewallChange(steps: steps)
        }
        let blocks: [PlainFirewall.Block] = PlainFirewall.blocks(of: needs, uplink: MachineNetworks.defaultInterface, in: listing)
        return FirewallChange(steps: [], warnings: blocks.isEmpty ? [] : ["The firewall's \(blocks.message); \(blocks.remedy)."])
    }

    package func outlook(of move: ControllerMove) async -> AnnounceResult? { await move.outlook() }

    package func revokeOldToken(of name: String, by token: String) async throws -> Outcome {
        await self.awaitResumedSessions()
        let (client, addresses) = try self.dialer(.inspect(.client, on: self.machine))
        return try await client.completeReplacement(name: name, credential: Token(token), addresses: addresses)
            ? .done : .unchanged
    }

    /// A session that has not resumed with the new token would end with the old one. Its server may be down, though.
    private func awaitResumedSessions() async {
        let deadline: ContinuousClock.Instant = .now + Self.resumeTimeout
        while .now < deadline, case .client(let status)? = try? await self.admin.status(), status.sessions.waiting > 0 {
            await Task.pause(for: .milliseconds(100))
        }
    }

    package func trial(of record: SetupRecord, _ scope: SetupTrial.Scope) -> [Step] {
        var trial = SetupTrial(self.existing, record: record, deadline: self.deadline) { tag in
            try await self.callBack(record.name, tag: tag)
        }
        trial.firewallNeeds = { self.configuredNeeds() ?? FirewallNeeds() }
        trial.tryOverlay = {
            guard self.existing.role == .client else { return try await AdminClient(socket: self.admin.socket).tryOverlay() }
            return try EnrolmentClient.decode(await self.ask(.tryOverlay, as: record.name))
        }
        return trial.steps(scope)
    }

    package func requests(of worker: String) -> WorkerRequests {
        WorkerRequests(
            // Without an answer, a Node keeps the name that it has.
            hasNode: { (try? await self.callBack(worker, tag: .random(in: Probe.tags)))?.isNode ?? false },
            passTrial: { _ = try await self.ask(.passTrial, as: worker) })
    }

    private func ask(_ kind: LinkRequest.Kind, as name: String) async throws -> ByteBuffer {
        let worker: Installation = try .inspect(.client, on: self.machine)
        let (client, addresses) = try self.dialer(worker)
        return try await client.ask(LinkRequest(kind), name: name, credential: Token(worker.secret ?? ""), addresses: addresses)
    }

    /// Asks a server to connect to this worker, whose files have been written by now.
    private func callBack(_ name: String, tag: UInt32) async throws -> CallBack {
        let worker: Installation = try .inspect(.client, on: self.machine)
        let (client, addresses) = try self.dialer(worker)
        return try await client.callBack(name: name, credential: Token(worker.secret ?? ""), addresses: addresses, tag: tag)
    }
}

extension FirewallNeeds {
    /// Nil if the daemon's configuration is missing or invalid.
    package init?(ofConfigured existing: Installation, in environment: ConfigEnvironment) {
        guard let settings = ConfigurationCheck(path: existing.configurationPath, in: environment).settings else { return nil }
        let needs: FirewallNeeds? =
            existing.role == .server ? settings.server.map { FirewallNeeds($0) } : settings.client.map { FirewallNeeds($0) }
        self = needs ?? FirewallNeeds()
    }
}
