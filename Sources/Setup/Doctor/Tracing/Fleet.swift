import Addresses
import AdminClient
import AdminModel
import Settings
import Support

/// A machine that runs both daemons has one name for them.
struct DaemonID: Hashable, Sendable {
    let name: String
    let role: NodeRow.Role
}

extension NodeRow {
    var id: DaemonID { DaemonID(name: self.name, role: self.role) }
}

/// The machines of the cluster, which a controller's `doctor` asks through its server.
struct Fleet: Sendable {
    let admin: AdminClient
    let machines: [NodeRow]

    /// Each begins with a handshake at every controller, which limits those from one address.
    private static let concurrentDiagnoses: Int = 32

    init(_ admin: AdminClient) async throws {
        self.admin = admin
        self.machines = try AdminClient.decode(try await admin.list("nodes", ListQuery()).body)
    }

    /// The controllers that are online.
    var controllers: [String] { self.machines.filter { $0.role == .controller && $0.state == .online }.map(\.name) }

    /// Nil for a Node without a daemon.
    func machine(at nameOrAddress: String) -> NodeRow? {
        let daemons: [NodeRow] = self.machines.filter { $0.role != .other }
        return daemons.first { $0.name == nameOrAddress }
            ?? daemons.first { $0.nodeAddress == nameOrAddress || ($0.role == .controller && $0.addr == nameOrAddress) }
    }

    func daemon(at nameOrAddress: String) -> String? { self.machine(at: nameOrAddress)?.name }

    /// Gives each Node its `agent`.
    /// - Parameter own: this controller's InternalIP.
    func placing(_ nodes: [NodeHealth], own: IPAddress?) async -> [NodeHealth] {
        let keys: [(String?, NodeRow)] = self.machines.map { ($0.name, $0) } + self.machines.map { ($0.nodeAddress, $0) }
        let rows: [String?: NodeRow] = Dictionary(keys) { first, _ in first }
        // Without the settings, an isolated Node is tried like any other.
        let text: String? = try? await self.admin.settings().text
        let isolated: [NamePattern] = text.flatMap { try? SharedSettings(parsing: $0, name: "settings").isolatedNodes } ?? []
        return nodes.map { known in
            var health: NodeHealth = known
            guard let address = known.node.internalIPv4, let row = rows[known.node.name] ?? rows["\(address)"] else {
                return health
            }
            if address == own {
                health.agent = .thisMachine
            } else if row.role == .other {
                health.agent = isolated.contains { $0.matches(known.node.name) } ? .isolated : .withoutDaemon
            } else if row.state == .online {
                health.agent = .daemon(row.name)
            }
            return health
        }
    }

    func ask(_ machine: String, as role: NodeRow.Role? = nil, _ inquiry: Inquiry) async -> InquiryAnswer {
        do { return try await self.admin.inquire(inquiry, of: machine, as: role) } catch {
            return InquiryAnswer(refusal: "\(error)")
        }
    }

    /// Asks many machines for their own diagnosis. Those whose turn has not come within the limit are missing from the result.
    func diagnoses(of daemons: [DaemonID], within limit: Duration) async -> [DaemonID: InquiryAnswer] {
        let deadline: ContinuousClock.Instant = .now + limit
        let answers: [(DaemonID, InquiryAnswer)?] = await daemons.concurrentMap(width: Self.concurrentDiagnoses) { daemon in
            .now < deadline ? (daemon, await self.ask(daemon.name, as: daemon.role, Inquiry(.diagnose))) : nil
        }
        return Dictionary(answers.compactMap(\.self)) { first, _ in first }
    }

    /// Returns one outcome for each probe.
    func send(_ probes: [Probe], from machine: String, waiting wait: Duration) async -> [Probe.Outcome] {
        await self.outcomes(of: Inquiry(.send, probes, milliseconds: Int(wait.wholeMilliseconds)), on: machine)
    }

    func outcomes(of inquiry: Inquiry, on machine: String) async -> [Probe.Outcome] {
        let probes: [Probe] = inquiry.probes
        let answer: InquiryAnswer = await self.ask(machine, inquiry)
        guard let outcomes = answer.outcomes, outcomes.count == probes.count else {
            return probes.map { _ in Probe.Outcome(.untried, answer.refusal) }
        }
        return outcomes
    }
}
