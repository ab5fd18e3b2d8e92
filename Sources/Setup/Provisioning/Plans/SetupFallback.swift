import Settings

/// Gives a daemon its earlier files back if it worked with them, and does not with the new ones. The tunnel may be the only way
/// into a worker, so nobody else could; and a controller that is down takes its workers along. Pure.
package struct SetupFallback: Sendable {
    private let existing: Installation

    /// Nil unless the plan restarts a working daemon that keeps its name and credential. A new token has been tried by its enrolment.
    package init?(_ plan: SetupPlan, over existing: Installation, daemon: DaemonState) {
        guard existing.machine.usesSystemd, plan.keepsCredential, daemon.provesFiles(of: existing.role) else { return nil }
        self.existing = existing
    }

    /// What the new files have failed to do.
    package var failure: String { self.existing.role == .client ? "got no link" : "did not start" }

    /// Returns no step if the daemon's files are the same as before.
    package func steps(from now: Installation) throws -> [Step] {
        let machine: Machine = self.existing.machine
        let isChanged: Bool = now.configuration != self.existing.configuration || now.proxyPassword != self.existing.proxyPassword
        guard isChanged, let configuration = self.existing.configuration, let record = self.existing.record else { return [] }
        let password: Step =
            self.existing.proxyPassword.map {
                .file(machine.proxyPassword, contents: $0.reveal() + "\n", mode: 0o600, ifDifferent: .replace)
            } ?? .remove(machine.proxyPassword)
        return (now.proxyPassword == self.existing.proxyPassword ? [] : [password]) + [
            .rewrite(self.existing.configurationPath, contents: configuration),
            .file(machine.record(of: self.existing.role), contents: try record.text, mode: 0o644, ifDifferent: .replace),
            .start(machine.unit(of: self.existing.role), isOutdated: true),
        ]
    }
}
