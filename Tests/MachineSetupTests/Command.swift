import MachineSetup
import Provisioning
import Settings

/// What an operator types on a `FakeMachine`. Each run makes its goal from the files as they are then, as gotunnelctl does.
enum Command: Sendable {
    case initialise(port: Int)
    /// The token is also the invitation's text.
    case join(token: String, dialledAt: Int? = nil, checks: [Step] = [])
    case joinAgain(proxy: String)

    private struct Invited: Admission {
        let target: FakeMachine
        let token: String
        let expectedRecord: SetupRecord
        let checks: [Step]
        let dialledPort: Int?

        func ask() async throws -> SetupChange {
            let enrol = Step.task("enrol") { [target, token] in
                target.state.withLock { _ = $0.validTokens.insert(token) }
                return .done
            }
            let pending: String = self.target.machine.pendingJoin(of: .client)
            try await self.target.run(
                [.file(pending, contents: "invitation \(self.token) m1\n", mode: 0o600, ifDifferent: .replace), enrol],
                reportingTo: FakeOperator())
            return Command.change(try .worker(self.target.files, record: self.expectedRecord, token: self.token))
        }
    }

    var role: Role { if case .initialise = self { .server } else { .client } }

    func run(on target: FakeMachine, fault: (kind: FakeMachine.Fault, step: Int)? = nil) async throws {
        target.beginCommand(fault: fault)
        let existing: Installation = try target.files
        try await SetupProcedure(existing, target: target, console: FakeOperator()).reach(self.goal(over: existing, on: target))
    }

    private func goal(over existing: Installation, on target: FakeMachine) throws -> SetupGoal {
        switch self {
        case .initialise(let port):
            let addresses = try ControllerAddresses(.init(advertise: ["203.0.113.11:\(port)"]))
            return .planned(
                Self.change(try .initialise(existing, name: "m1", addresses: addresses, kubernetes: false, newSecret: "s")))
        case .join(let token, let port, let checks):
            let origin = SetupRecord.Origin(cluster: "aa", invitationText: token)
            var record = SetupRecord(name: "m1", origin: origin, addresses: ["203.0.113.11:17000"], kubernetes: false)
            record.listen = port.map { "0.0.0.0:\($0)" }
            guard existing.record?.origin != origin else {
                return .planned(Self.change(try .worker(existing, record: record, token: token)))
            }
            return .invited(Invited(target: target, token: token, expectedRecord: record, checks: checks, dialledPort: port))
        case .joinAgain(let proxy):
            guard let record = existing.record, let token = existing.secret else { throw SetupError(.usage, "it has not joined") }
            return .planned(Self.change(try .worker(existing, record: record, token: token, proxy: ProxySettings(proxy))))
        }
    }

    private static func change(_ plan: SetupPlan) -> SetupChange {
        func step(_ name: String) -> [Step] { [.task(name) { .done }] }
        return SetupChange(
            plan, with: ExtraSteps(first: step("first"), before: step("before"), after: step("after"), last: step("last")),
            rescue: step("rescue"))
    }
}
