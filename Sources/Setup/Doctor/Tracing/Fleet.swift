import AdminClient
import AdminModel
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
    func send(
        _ probes: [Probe], as action: Inquiry.Action = .send, from machine: String, waiting wait: Duration
    ) async -> [Probe.Outcome] {
        let answer: InquiryAnswer = await self.ask(machine, Inquiry(action, probes, milliseconds: Int(wait.wholeMilliseconds)))
        guard let outcomes = answer.outcomes, outcomes.count == probes.count else {
            return probes.map { _ in Probe.Outcome(.untried, answer.refusal) }
        }
        return outcomes
    }
}
