import Addresses
import AdminModel
import Doctor
import Glibc
import KubernetesSetup
import NIOCore
import Netlink
import Provisioning
import Settings

/// Shows the steps of a setup command as they happen, or collects them for `--json`, and asks the operator.
final class SetupReport: SetupConsole {
    /// The output of `--json`.
    struct Summary: Encodable {
        struct Step: Encodable {
            let step: String
            let result: String
            let reason: String?
        }

        let dryRun: Bool
        var changed: Bool = false
        var steps: [Step] = []
        var role: String?
        var name: String?
        var configuration: String?
        /// Whether the daemon runs with this configuration.
        var running: Bool?
        var startCommand: String?
        /// The machine's address in the node network.
        var nodeAddress: String?
        var invitation: String?
        /// The `join` command with the invitation.
        var command: String?
        var advice: String?
        var warnings: [String]?
    }

    var summary: Summary
    let options: SetupOptions
    /// Waits and trials go on at least until then.
    let deadline: ContinuousClock.Instant
    /// Whether the cursor is at the end of a line that announces a step.
    private var isAnnouncing = false
    private var shownWarnings: Set<String> = []
    /// Whether a step's line waits for the end, so that a person sees the result first. A pipe gets each line at once.
    private let holdsSteps: Bool
    private var heldSteps: [(line: String, needsAttention: Bool)] = []

    init(_ options: SetupOptions, putsResultFirst: Bool = false, waitingFor time: Duration = .zero) {
        self.options = options
        deadline = .now + time
        holdsSteps = putsResultFirst && Console.isTerminal && !options.report.dryRun
        summary = Summary(dryRun: options.report.dryRun)
    }

    func run(_ steps: [Step], on machine: Machine) async throws {
        defer { eraseAnnouncement() }
        var executor = Executor(machine: machine, isDryRun: options.report.dryRun, console: self)
        try await executor.run(steps)
    }

    /// Notes the addresses that may be mistyped.
    func warn(about addresses: ControllerAddresses) {
        let doubts = addresses.doubts(local: Set(IPAddress.ofThisMachine)) {
            (try? SocketAddress.makeAddressResolvingHost($0, port: 1)) != nil
        }
        warn(doubts)
        if let taken = TakenPort(listener: addresses.listen, advertised: addresses.advertise) {
            warn(["\(taken.message); \(taken.remedy)"])
        }
        // Without this machine's addresses there is nothing to doubt.
        if let networks = try? MachineNetworks.readForeign(), let doubt = addresses.virtualPeerAddress(on: networks) {
            warn([doubt])
        }
    }

    func warn(_ warnings: [String]) {
        if !warnings.isEmpty { summary.warnings = (summary.warnings ?? []) + warnings }
    }

    /// Shows them at once, so that the operator has read them before any question or change.
    func warnBeforehand(_ warnings: [String]) {
        warn(warnings)
        guard !options.report.json else { return }
        for warning in warnings where shownWarnings.insert(warning).inserted { Console.write("WARNING: \(warning)\n\n") }
    }

    /// Notes the machine's node address and its side effects. Returns what the operator should do next.
    func describe(_ nodes: NodeNetworkSteps, awaitsControllers: Bool = false) async -> [String]? {
        guard summary.running == true,
            let report = await nodes.report(name: summary.name ?? "NAME", awaitsControllers: awaitsControllers)
        else { return nil }
        summary.nodeAddress = "\(report.address)"
        warn(report.warnings)
        return report.paragraphs
    }

    /// Prints the JSON, or the closing paragraphs.
    func finish(_ paragraphs: [String]) throws {
        guard !options.report.json else {
            try Console.write(json: summary)
            return
        }
        let text =
            options.report.dryRun
            ? "Dry run: nothing was changed." : (paragraphs + [summary.advice].compactMap(\.self)).joined(separator: "\n\n")
        Console.write((summary.steps.isEmpty || holdsSteps ? "" : "\n") + text + "\n")
        // After a success, only what was left undone is news.
        heldSteps.removeAll { !$0.needsAttention }
        if !heldSteps.isEmpty { Console.write("\n") }
        showHeldSteps()
        showRemainingWarnings()
    }

    /// Call this when the command fails, so that the operator sees how far it has come.
    func showHeldSteps() {
        for step in heldSteps { Console.write(step.line) }
        heldSteps = []
    }

    func showRemainingWarnings() {
        guard !options.report.json else { return }
        eraseAnnouncement()
        for warning in summary.warnings ?? [] where shownWarnings.insert(warning).inserted {
            Console.write("\nWARNING: \(warning)\n")
        }
    }

    func begin(_ step: String) {
        guard !options.report.json, let width = Console.width else { return }
        eraseAnnouncement()
        Console.write(String(Self.line("...", step).prefix(width - 1)))
        isAnnouncing = true
    }

    func report(_ step: String, _ outcome: Outcome) {
        let (result, reason): (String, String?) =
            switch outcome {
            case .done, .verified, .warned: ("done", nil)
            case .unchanged: ("unchanged", nil)
            case .planned: ("planned", nil)
            case .skipped(let reason), .needless(let reason): ("skipped", reason)
            }
        if case .warned(let warning) = outcome { warn([warning]) }
        if outcome == .done { summary.changed = true }
        summary.steps.append(Summary.Step(step: step, result: result, reason: reason))
        eraseAnnouncement()
        guard !options.report.json else { return }
        let line: String = Self.line(result, step) + (reason.map { ": \($0)" } ?? "") + "\n"
        let needsAttention: Bool = if case .skipped = outcome { true } else { false }
        if holdsSteps { heldSteps.append((line, needsAttention)) } else { Console.write(line) }
    }

    func show(_ details: String) { Console.remark(details) }

    func confirm(_ question: String) throws {
        if !options.consent.yes { try Console.confirm(question) }
    }

    func eraseAnnouncement() {
        if isAnnouncing { Console.write("\r\u{1b}[K") }
        isAnnouncing = false
    }

    private static func line(_ result: String, _ step: String) -> String {
        result + String(repeating: " ", count: 11 - result.count) + step
    }
}

extension Console {
    static func write(json value: some Encodable) throws { write(try AdminJSON.encode(value) + Array("\n".utf8)) }
}
