import Support

/// Why a service failed to start, from its journal.
package enum ServiceJournal {
    package static func lastFailure(of unit: String, since: String = "-1min") async -> String? {
        let command = ["journalctl", "--unit", unit, "--since", since, "--lines", "50", "--output", "cat", "--quiet"]
        // The journal only adds a detail to another error.
        return (try? await Subprocess.output(of: command)).flatMap(lastFailure(in:))
    }

    /// A daemon's last line before it exits is its error. That has no priority of its own, and a restart may follow it.
    package static func lastFailure(in log: String) -> String? {
        let lines = log.split(separator: "\n")
        guard let exit = lines.lastIndex(where: { $0.contains("Main process exited") }), exit > 0 else { return nil }
        return PrintableText.clean(lines[exit - 1], limit: 400)
    }
}
