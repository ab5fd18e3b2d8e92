import AdminModel
import Doctor
import Netlink
import Provisioning
import Settings

/// The machine that `SetupProcedure` changes, as far as one daemon is concerned. `LocalMachine` is the real one.
package protocol SetupTarget: Sendable {
    /// Stops at the first step that fails.
    func run(_ steps: [Step], reportingTo console: any SetupConsole) async throws
    /// Ctrl-C has no effect for as long as the result exists.
    func holdInterruptions() -> AnyObject

    func tryKernel(for features: [KernelFeature]) async -> KernelFacts

    func daemonState() async -> DaemonState
    /// The error with which the daemon last ended, if systemd has kept it.
    func lastFailure() async -> String?
    /// Whether the daemon is older than its record, as after a command that was killed between its files and the restart.
    func hasMissedRestart() async -> Bool
    /// For a daemon that systemd does not manage.
    func restartInPlace() async throws -> Outcome

    /// What the daemon's present configuration needs of the firewall; nil if that is missing or invalid.
    func configuredNeeds() -> FirewallNeeds?
    func firewall(for needs: FirewallNeeds) async -> FirewallChange

    /// Which workers the running server can tell of a move; nil if it does not answer.
    func outlook(of move: ControllerMove) async -> AnnounceResult?
    /// Asks the servers to end the token that this one replaces.
    func revokeOldToken(of name: String, by token: String) async throws -> Outcome
    func trial(of record: SetupRecord, _ scope: SetupTrial.Scope) -> [Step]
}

package struct FirewallChange: Sendable {
    package let steps: [Step]
    /// About the rules that no step can change.
    package let warnings: [String]

    package init(steps: [Step], warnings: [String] = []) {
        self.steps = steps
        self.warnings = warnings
    }
}

/// The person or script that `SetupProcedure` warns and asks.
package protocol SetupOperator: SetupConsole {
    /// Shows them at once, so that they were read before any question or change.
    func warnBeforehand(_ warnings: [String])
    /// For a command that is about to fail, and so prints no summary.
    func warnOfFailure(_ warning: String)
    func showRemainingWarnings()
    /// Throws unless a person at a terminal wants to go on. A script is only warned.
    func warnAndAsk(_ warning: String) throws
    /// The same for a running step, which reports the warning itself.
    var askDuringStep: @Sendable (_ warning: String) throws -> Void { get }
    /// Throws if the operator would rather keep this way into the worker.
    func confirmEndOfNodeNetwork(of worker: Installation) async throws
}
