import FoundationEssentials
import Provisioning
import Settings

/// Sets and removes the `--node-ip`, labels and taints of the kubelet that kubeadm's packages install.
struct KubeletAddress: Sendable {
    let machine: Machine
    var marks = NodeMarks()

    private static let files = ["/etc/default/kubelet", "/etc/sysconfig/kubelet"]
    private static let editPath = "/etc/gotunnel/kubelet.setup"
    private static let startTimeout = Duration.seconds(30)
    /// A kubelet that rejects its arguments or its address exits within this time.
    private static let settleTime: Duration = .seconds(3)

    var service: SystemdService { SystemdService("kubelet", on: self.machine) }
    /// What `Environment=` in the unit sets.
    private var unitArguments: PlacedValue? { self.service.variables[KubeletEnvironment.variable] }

    /// The file that the kubelet's unit reads; nil if kubeadm is not installed.
    var file: String? {
        let named = self.service.environmentFiles
        if let file = named.last(where: self.hasVariable) ?? Self.files.first(where: named.contains) { return file }
        if let file = Self.files.first(where: self.machine.hasFile) { return file }
        return self.machine.hasProgram("kubeadm") ? Self.files[0] : nil
    }

    private func hasVariable(_ file: String) -> Bool {
        // The step that edits the file reports one that cannot be read.
        KubeletEnvironment(text: (try? self.machine.text(at: file)) ?? "").hasVariable
    }

    var warnings: [String] {
        guard let file, !self.hasVariable(file), let path = self.unitArguments?.path else { return [] }
        return [
            "\(file) overrides KUBELET_EXTRA_ARGS of \(path), so those arguments are copied into it. "
                + "After you change them, repeat gotunnelctl join."
        ]
    }

    /// The arguments that the unit sets, without systemd's specifiers.
    private func inheritedArguments(over original: String?, in file: String) throws -> String? {
        guard !KubeletEnvironment(text: original ?? "").hasVariable, let arguments = self.unitArguments else { return nil }
        guard !arguments.value.replacing("%%", with: "").contains(/%[A-Za-z]/) else {
            throw SetupError(
                .configuration,
                "KUBELET_EXTRA_ARGS in \(arguments.path) has a % specifier, which \(file) cannot have; write the arguments out in that "
                    + "file, then repeat this command")
        }
        return arguments.value.replacing("%%", with: "%")
    }

    /// Files under another root are not this machine's kubelet's.
    var running: RunningKubelet? { self.machine.root.isEmpty ? RunningKubelet.find() : nil }

    /// - Parameter address: known once the daemon runs.
    func setUp(address: @escaping @Sendable () async throws -> NodeIP) throws -> [Step] {
        guard let file else { return [] }
        let reversal: [Step] = try [file, Self.editPath].map { path in
            try self.machine.text(at: path).map { self.writing($0, to: path) } ?? .remove(self.machine.path(path))
        }
        let earlier: KubeletEdit? = try self.edit()
        return [
            .task("set the kubelet's --node-ip in \(self.machine.path(file))") { try await self.set(address(), in: file) },
            .task("restart a kubelet that runs with another address") {
                let address: NodeIP = try await address()
                guard let earlier, earlier.address == "\(address)" else {
                    return try await self.restart(toUse: address, from: file, reversal: reversal)
                }
                // An interrupted run has edited the file already.
                let undoing: [Step] = try self.restoring(earlier) + [.remove(self.machine.path(Self.editPath))]
                return try await self.restart(toUse: address, from: file, reversal: undoing)
            },
        ]
    }

    /// Empty unless `setUp` has run.
    func undo(node: String) throws -> ExtraSteps {
        guard let edit = try self.edit() else { return ExtraSteps() }
        let restart = Step.task("restart a kubelet that runs with the node address") {
            guard self.running?.nodeIP?.description == edit.ipv4 else { return .unchanged }
            try await Subprocess.output(of: ["systemctl", "restart", "kubelet"])
            return .done
        }
        let cni = Step.task(CNIPod.summary) {
            await CNIPod(on: self.machine, node: node)?.restart { "\($0)" != edit.ipv4 } ?? .unchanged
        }
        // The note goes last, so that a repeated command still restarts the CNI.
        return ExtraSteps(before: try self.restoring(edit) + [restart], after: [cni, .remove(self.machine.path(Self.editPath))])
    }

    private func set(_ address: NodeIP, in file: String) async throws -> Outcome {
        var executor = Executor(machine: self.machine, isDryRun: false, console: nil)
        if let earlier = try self.edit() {
            let current = try self.machine.text(at: file) ?? ""
            let inherited =
                current == earlier.text ? try self.inheritedArguments(over: earlier.original, in: file) : earlier.inherited
            let repeated = KubeletEdit(
                path: file, original: earlier.undone(in: current), address: "\(address)", inherited: inherited)
            if earlier.path == file, earlier.address == "\(address)", earlier.inherited == inherited,
                earlier.arguments == repeated.marking(self.marks).arguments,
                earlier.isInEffect(in: current)
            {
                return .unchanged
            }
            try await executor.run(self.restoring(earlier))
        }
        let original = try self.machine.text(at: file)
        let edit = KubeletEdit(
            path: file, original: original, address: "\(address)",
            inherited: try self.inheritedArguments(over: original, in: file)
        ).marking(self.marks)
        let note = String(decoding: try JSONEncoder().encode(edit), as: UTF8.self) + "\n"
        // The note comes first, so that an interrupted run can be undone.
        try await executor.run([
            .file(self.machine.path(Self.editPath), contents: note, mode: 0o600, ifDifferent: .replace),
            self.writing(edit.text, to: file),
        ])
        return .done
    }

    /// Before `kubeadm join` no kubelet stays up, and the first that does reads the file.
    /// - Parameter reversal: puts the files back as they were before this command.
    private func restart(toUse address: NodeIP, from file: String, reversal: [Step]) async throws -> Outcome {
        let isNode = self.machine.root.isEmpty && self.machine.isKubernetesNode
        guard let running else { return isNode ? .skipped("the kubelet is not running; see journalctl -u kubelet") : .unchanged }
        guard !running.uses(address) else { return .unchanged }
        try await Subprocess.output(of: ["systemctl", "restart", "kubelet"])
        guard let restarted = try await self.settledKubelet(within: isNode ? Self.startTimeout : Self.settleTime * 2) else {
            guard isNode else { return .done }
            var executor = Executor(machine: self.machine, isDryRun: false, console: nil)
            try await executor.run(reversal)
            try await Subprocess.output(of: ["systemctl", "restart", "kubelet"])
            throw SetupError(
                .unavailable,
                "the kubelet did not come back with --node-ip=\(address), so \(file) was put back; see journalctl -u kubelet")
        }
        guard !restarted.uses(address) else { return .done }
        throw SetupError(
            .configuration,
            "the kubelet's unit does not take KUBELET_EXTRA_ARGS from \(file), or overrides it; see systemctl cat kubelet. Start "
                + "it with --node-ip=\(address), then repeat this command")
    }

    /// Nil unless it runs for `settleTime` without a break.
    private func settledKubelet(within timeout: Duration) async throws -> RunningKubelet? {
        let deadline = ContinuousClock.now + timeout
        var lastMissing = ContinuousClock.now
        while ContinuousClock.now < deadline {
            let running = self.running
            if running == nil { lastMissing = .now }
            if .now - lastMissing >= Self.settleTime { return running }
            try await Task.sleep(for: .milliseconds(100))
        }
        return nil
    }

    private func restoring(_ edit: KubeletEdit) throws -> [Step] {
        let text = edit.undone(in: try self.machine.text(at: edit.path))
        return [text.map { self.writing($0, to: edit.path) } ?? .remove(self.machine.path(edit.path))]
    }

    private func writing(_ text: String, to file: String) -> Step {
        self.machine.hasFile(file)
            ? .rewrite(self.machine.path(file), contents: text)
            : .file(self.machine.path(file), contents: text, mode: 0o644, ifDifferent: .replace)
    }

    private func edit() throws -> KubeletEdit? {
        guard let text = try self.machine.text(at: Self.editPath) else { return nil }
        guard let edit = try? JSONDecoder().decode(KubeletEdit.self, from: Data(text.utf8)) else {
            throw SetupError(
                .configuration,
                "\(self.machine.path(Self.editPath)) is damaged; remove it and the kubelet's --node-ip, then repeat this command")
        }
        return edit
    }
}
