import Foundation

/// Runs the nodes of a topology under the local systemd and records their main processes.
final class SystemdUnits: Sendable {
    private struct State: Sendable {
        /// Unit names by node id.
        var units: [String: String] = [:]
        var records: [ProcessRecord] = []
        var poller: Task<Void, Never>?
    }

    private let state = MutexBox(State())

    /// Makes a node's unit known, and generates it if the topology says so.
    func define(_ id: String, in topology: Topology, environment: [String: String]) throws {
        guard let role = topology.role(of: id), self.unit(id) == nil else { return }
        if topology.supervision == .generatedUnits {
            let path = "/etc/systemd/system/gotunnel-\(role.rawValue).service"
            guard let installed = try? String(contentsOfFile: path, encoding: .utf8) else {
                throw TestError("\(path) does not exist: run this inside scripts/in-systemd", isUnsupported: true)
            }
            let text = Self.unitFile(from: installed, role, id, in: topology, environment: environment)
            try writeFile("/run/systemd/system/\(topology.unit(id))", text, mode: 0o644)
        }
        self.state.with { $0.units[id] = topology.unit(id) }
    }

    /// The installed unit with the paths of one node and additional environment variables.
    static func unitFile(
        from installed: String, _ role: Topology.Role, _ id: String, in topology: Topology, environment: [String: String]
    ) -> String {
        let variables = environment.sorted { $0.key < $1.key }.map { "Environment=\"\($0.key)=\($0.value)\"\n" }
        return installed.replacing("/etc/gotunnel/\(role.rawValue).yaml", with: topology.configurationFile(id))
            .replacing("/run/gotunnel/\(role.rawValue).sock", with: topology.adminSocket(id))
            .replacing("StateDirectory=gotunnel/\(role.rawValue)\n", with: "StateDirectory=gotunnel/\(id)\n")
            .replacing("RuntimeDirectory=gotunnel\n", with: "RuntimeDirectory=gotunnel-\(id)\n")
            .replacing("[Service]\n", with: "[Service]\n" + variables.joined())
    }

    /// Copies a secret to where the units load their credentials from.
    static func install(secret file: String, as name: String) throws {
        try FileManager.default.createDirectory(
            atPath: "/etc/gotunnel/secrets", withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        try Command.run(["install", "-m", "0600", file, "/etc/gotunnel/secrets/\(name)"])
    }

    func unit(_ id: String) -> String? { self.state.with { $0.units[id] } }

    /// `systemctl start`, `stop` or `restart`. Returns when the job is done.
    func control(_ verb: String, _ id: String) throws {
        guard let unit = self.unit(id) else { throw TestError("\(id) has no unit") }
        try Command.run(["systemctl", verb, unit])
        self.poll()
        self.state.with { state in
            guard state.poller == nil else { return }
            state.poller = Task { [self] in
                while (try? await Task.sleep(for: .milliseconds(200))) != nil { self.poll() }
            }
        }
    }

    func pid(_ id: String) -> pid_t? {
        let text = self.unit(id).flatMap { try? Command.run(["systemctl", "show", "--property", "MainPID", "--value", $0]) }
        return text.flatMap { pid_t($0.trimmingCharacters(in: .whitespacesAndNewlines)) }.flatMap { $0 > 0 ? $0 : nil }
    }

    func expectExit(of id: String) {
        self.poll()
        self.state.with { state in
            if let index = state.records.lastIndex(where: { $0.name == id && $0.ended == nil }) {
                state.records[index].wasExpected = true
            }
        }
    }

    func records() -> [ProcessRecord] {
        self.poll()
        return self.state.with { $0.records }
    }

    /// What the daemon itself logged, without the lines of systemd and of `ExecStop`.
    func journal(of id: String) -> String {
        guard let unit = self.unit(id) else { return "" }
        let programs = ["gotunnel-server", "gotunnel-client"].map { "SYSLOG_IDENTIFIER=\($0)" }
        return (try? Command.run(["journalctl", "--no-pager", "--output", "cat", "_SYSTEMD_UNIT=\(unit)"] + programs)) ?? ""
    }

    /// Kills first, since an orderly stop would wait for a drain.
    func killAll() {
        let units = self.state.with { state in
            state.poller?.cancel()
            return state.units.values.sorted()
        }
        for unit in units {
            for verb in [["kill", "-s", "KILL"], ["stop"], ["reset-failed"]] {
                _ = try? Command.run(["systemctl"] + verb + [unit])
            }
        }
    }

    /// Records changes of the main pids. A process that starts and exits between two polls is missed.
    private func poll() {
        for id in self.state.with({ $0.units.keys.sorted() }) {
            let (pid, now) = (self.pid(id), monotonicSeconds())
            self.state.with { state in
                if let last = state.records.lastIndex(where: { $0.name == id && $0.ended == nil }) {
                    guard state.records[last].pid != pid else { return }
                    state.records[last].ended = now
                    state.records[last].end = state.records[last].wasExpected ? "ended as ordered" : "ended; see the journal"
                }
                if let pid { state.records.append(ProcessRecord(name: id, pid: pid, started: now)) }
            }
        }
    }
}
