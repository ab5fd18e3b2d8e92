import AdminModel
import Doctor
import MachineSetup
import Netlink
import Provisioning
import Settings
import Synchronization

/// A machine with real files under a root directory. Its systemd, daemon, firewall and servers are a few variables.
final class FakeMachine: SetupTarget {
    enum Fault: Sendable, Equatable {
        /// The step fails, and has no effect.
        case failure
        /// Ctrl-C, just before the step.
        case interruption
        case kill
    }

    struct State {
        /// The files that the running daemon has read.
        var running: Installation?
        var openPorts: Set<Int> = []
        var validTokens: Set<String> = []
        var exitsAfterStart: Bool = false
        var failsTrial: Bool = false
        /// The steps that have begun, over the present command.
        var steps: [String] = []
        var fault: (kind: Fault, step: Int)?
        var holds: Int = 0
        var isInterrupted: Bool = false
        /// The command's process is gone, so nothing that the procedure still does has an effect.
        var hasEnded: Bool = false
    }

    private final class Hold {
        let target: FakeMachine

        init(_ target: FakeMachine) {
            self.target = target
            target.state.withLock { $0.holds += 1 }
        }

        deinit { self.target.state.withLock { $0.holds -= 1 } }
    }

    /// A worker gets no link through this proxy, and a server does not start with this port.
    static let deadProxy: String = "http://192.0.2.1:3128"
    static let takenPort: Int = 9_999

    let state = Mutex(State())
    let role: Role
    let machine: Machine

    init(_ role: Role, root: String) {
        self.role = role
        self.machine = Machine(root: root, hostName: "m1", usesSystemd: true)
    }

    var files: Installation {
        get throws {
            var found: Installation = try .inspect(self.role, on: self.machine)
            found.isRunning = self.state.withLock { $0.running != nil }
            return found
        }
    }

    var steps: [String] { self.state.withLock { $0.steps } }

    /// Whether the other machines can get in.
    var isReachable: Bool {
        self.state.withLock { state in
            guard let running = state.running else { return false }
            if self.role == .server { return Self.port(of: running).map(state.openPorts.contains) ?? false }
            return running.record?.proxy != Self.deadProxy && state.validTokens.contains(running.secret ?? "")
        }
    }

    func beginCommand(fault: (kind: Fault, step: Int)?) {
        self.state.withLock { state in
            state.steps = []
            state.fault = fault
            state.isInterrupted = false
            state.hasEnded = false
        }
    }

    private static func port(of files: Installation) -> Int? {
        files.configuration?.firstMatch(of: /addr: "0.0.0.0:(\d+)"/).flatMap { Int($0.1) }
    }

    // MARK: Steps

    func run(_ steps: [Step], reportingTo console: any SetupConsole) async throws {
        let before: Installation = try self.files
        for step in steps { try await self.run(step, since: before, console) }
    }

    private func run(_ step: Step, since before: Installation, _ console: any SetupConsole) async throws {
        if case .uninterrupted(let steps) = step {
            let hold: AnyObject = self.holdInterruptions()
            defer { withExtendedLifetime(hold) {} }
            for step in steps { try await self.run(step, since: before, console) }
            if self.state.withLock({ $0.isInterrupted }) { throw SetupError.interrupted }
            return
        }
        try self.begin(step)
        switch step {
        case .enable: break
        case .disable: self.state.withLock { $0.running = nil }
        case .start(_, let isOutdated):
            let now: Installation = try self.files
            let hasChanges: Bool =
                now.configuration != before.configuration || now.record != before.record || now.secret != before.secret
            guard hasChanges || isOutdated || !now.isRunning else { return }
            let starts: Bool = Self.port(of: now) != Self.takenPort
            self.state.withLock { $0.running = starts && !$0.exitsAfterStart ? now : nil }
            guard starts else { throw SetupError(.unavailable, "it did not start") }
        case .wait(let goal, let timeout, let obstacle):
            if let reason = await obstacle() { throw SetupError(after: timeout, waitingUntil: goal, obstacle: reason) }
        default:
            var executor = Executor(machine: self.machine, isDryRun: false, console: console)
            try await executor.run([step])
        }
    }

    private func begin(_ step: Step) throws {
        try self.state.withLock { state in
            let fault: Fault? = state.fault?.step == state.steps.count ? state.fault?.kind : nil
            if fault == .interruption { state.isInterrupted = true }
            if fault == .kill || (fault == .interruption && state.holds == 0) { state.hasEnded = true }
            guard !state.hasEnded else { throw CancellationError() }
            state.steps.append(step.summary.replacing(self.machine.root, with: ""))
            if fault == .failure { throw SetupError(.unavailable, "the step has failed") }
        }
    }

    func holdInterruptions() -> AnyObject { Hold(self) }

    // MARK: The rest of the machine

    func tryKernel(for features: [KernelFeature]) async -> KernelFacts { KernelFacts(missing: []) }

    func daemonState() async -> DaemonState {
        guard self.state.withLock({ $0.running != nil }) else { return .silent("nothing listens") }
        return self.role == .server || self.isReachable ? .ready : .unready("no link")
    }

    func lastFailure() async -> String? { "all servers refused it" }

    func hasMissedRestart() async -> Bool {
        let record: SetupRecord? = try? self.files.record
        return self.state.withLock { $0.running.map { $0.record != record } ?? false }
    }

    func restartInPlace() async throws -> Outcome { throw SetupError(.usage, "systemd manages this daemon") }

    func configuredNeeds() -> FirewallNeeds? { (try? self.files).flatMap(Self.port).map { FirewallNeeds(port: $0) } }

    func firewall(for needs: FirewallNeeds) async -> FirewallChange {
        let ports: [Int] = [needs.port, needs.earlierPort].compactMap(\.self)
        let step = Step.task("open only \(ports)") {
            self.state.withLock { $0.openPorts = Set(ports) }
            return .done
        }
        return FirewallChange(steps: [step])
    }

    func outlook(of move: ControllerMove) async -> AnnounceResult? { nil }

    func revokeOldToken(of name: String, by token: String) async throws -> Outcome {
        self.state.withLock { $0.validTokens = [token] }
        return .done
    }

    func trial(of record: SetupRecord, _ scope: SetupTrial.Scope) -> [Step] {
        let step = Step.task("try") {
            if self.state.withLock({ $0.failsTrial }) { throw SetupTrial.Failure(reason: "no apiserver answers") }
            return .verified
        }
        return [step]
    }
}

/// Reads everything, and answers no to the questions of steps.
final class FakeOperator: SetupOperator {
    func begin(_ summary: String) {}
    func report(_ summary: String, _ outcome: Outcome) {}
    func show(_ details: String) {}
    func confirm(_ question: String) throws { throw SetupError.cancelled }
    func warnBeforehand(_ warnings: [String]) {}
    func warnOfFailure(_ warning: String) {}
    func showRemainingWarnings() {}
    func warnAndAsk(_ warning: String) throws {}
    var askDuringStep: @Sendable (String) throws -> Void { { _ in } }
    func confirmEndOfNodeNetwork(of worker: Installation) async throws {}
}
