import Addresses
import FoundationEssentials
import Provisioning

/// Sets and removes the `--node-ip` of the kubelet that kubeadm's packages install.
struct KubeletAddress: Sendable {
    let machine: Machine

    private static let files = ["/etc/default/kubelet", "/etc/sysconfig/kubelet"]
    private static let unitDirectories = ["/etc", "/usr/lib", "/lib"].map { "\($0)/systemd/system/kubelet.service.d" }
    private static let editPath = "/etc/gotunnel/kubelet.setup"
    private static let startTimeout = Duration.seconds(5)

    /// The file that the kubelet's unit reads; nil if kubeadm is not installed.
    var file: String? {
        let units = Self.unitDirectories.compactMap { try? self.machine.text(at: "\($0)/10-kubeadm.conf") }
        if let file = Self.files.first(where: { units.first?.contains($0) == true })
            ?? Self.files.first(where: self.machine.hasFile)
        {
            return file
        }
        return self.machine.hasProgram("kubeadm") ? Self.files[0] : nil
    }

    /// Files under another root are not this machine's kubelet's.
    var running: RunningKubelet? { self.machine.root.isEmpty ? RunningKubelet.find() : nil }

    /// - Parameter address: known once the daemon runs.
    func setUp(address: @escaping @Sendable () async throws -> IPAddress) -> [Step] {
        guard let file else { return [] }
        return [
            .task("set the kubelet's --node-ip in \(self.machine.path(file))") { try await self.set(address(), in: file) },
            .task("restart a kubelet that runs with another address") { try await self.restart(toUse: address(), from: file) },
        ]
    }

    /// Empty unless `setUp` has run.
    func undo() throws -> [Step] {
        guard let edit = try self.edit() else { return [] }
        let restart = Step.task("restart a kubelet that runs with the node address") {
            guard self.running?.nodeIP?.description == edit.address else { return .unchanged }
            try await Subprocess.output(of: ["systemctl", "restart", "kubelet"])
            return .done
        }
        return try self.restoring(edit) + [restart, .remove(self.machine.path(Self.editPath))]
    }

    private func set(_ address: IPAddress, in file: String) async throws -> Outcome {
        var executor = Executor(machine: self.machine, isDryRun: false, console: nil)
        if let earlier = try self.edit() {
            let current = KubeletEnvironment(text: try self.machine.text(at: file) ?? "")
            if earlier.path == file, earlier.address == "\(address)", current.nodeIP == earlier.address { return .unchanged }
            try await executor.run(self.restoring(earlier))
        }
        let edit = KubeletEdit(path: file, original: try self.machine.text(at: file), address: "\(address)")
        let note = String(decoding: try JSONEncoder().encode(edit), as: UTF8.self) + "\n"
        // The note comes first, so that an interrupted run can be undone.
        try await executor.run([
            .file(self.machine.path(Self.editPath), contents: note, mode: 0o600, ifDifferent: .replace),
            self.writing(edit.text, to: file),
        ])
        return .done
    }

    /// Before `kubeadm join` no kubelet stays up, and the first that does reads the file.
    private func restart(toUse address: IPAddress, from file: String) async throws -> Outcome {
        guard let running, running.nodeIP != address else { return .unchanged }
        try await Subprocess.output(of: ["systemctl", "restart", "kubelet"])
        let deadline = ContinuousClock.now + Self.startTimeout
        while self.running == nil, ContinuousClock.now < deadline { try await Task.sleep(for: .milliseconds(100)) }
        guard let restarted = self.running, restarted.nodeIP != address else { return .done }
        throw SetupError(
            .configuration,
            "the kubelet's unit does not take KUBELET_EXTRA_ARGS from \(file); start it with --node-ip=\(address), "
                + "then repeat this command")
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
