import Foundation
import Glibc
import Kubernetes
import Provisioning
import StateFiles
import Support

/// Replaces the apiserver's manifest, and puts the old one back if the new apiserver does not become ready, if it has lost the
/// kubelets, or if the operator interrupts the wait.
struct ApiserverRestart: Sendable {
    let machine: Machine
    let kubectl: Kubectl
    let old: ApiserverManifest
    let new: ApiserverManifest
    /// The backup's name in the work directory.
    let backup: String

    /// As long as kubeadm waits for a control plane component.
    private static let timeout = Duration.seconds(240)
    /// One or two failed starts can be bad luck, such as a port that is still in use.
    private static let crashLoopStarts = 3

    func run() async throws -> Outcome {
        guard self.new.text != self.old.text else { return .unchanged }
        guard try self.machine.text(at: ApiserverManifest.title) == self.old.text else {
            throw SetupError(.temporary, "\(ApiserverManifest.title) has changed in the meantime; repeat this command")
        }
        let backup = try self.machine.writeWorkFile(self.backup, self.old.text)
        let kubelets = await KubeletCheck(self.kubectl)
        let reachedKubelets = await kubelets.failure() == nil
        let interruption = Interruption()
        defer { withExtendedLifetime(interruption) {} }
        var failure = try await self.install(self.new, replacing: self.processes(of: nil)) { interruption.hasOccurred }
        if failure == nil, reachedKubelets {
            failure = try await kubelets.lastingFailure { interruption.hasOccurred }.map { "reaches no kubelet (\($0))" }
        }
        guard let failure else { return .done }
        let wasInterrupted = interruption.hasOccurred
        // The terminal may be gone, and the manifest has to be restored all the same.
        if wasInterrupted { try? FileHandle.standardError.write(contentsOf: Data("\nRestoring the previous manifest.\n".utf8)) }
        // The old process is still there if the kubelet never acted, and then it is as good as a new one.
        let state =
            if let second = try await self.install(self.old, replacing: [], unless: { false }) {
                "the previous manifest is back (a copy is in \(backup)), but its apiserver \(second); see the kubelet's log"
            } else {
                "the previous manifest is back and its apiserver is ready; " + (wasInterrupted ? "" : "correct the cause and ")
                    + "repeat this command"
            }
        if wasInterrupted { throw SetupError(.temporary, "interrupted; \(state)") }
        throw SetupError(.unavailable, "the new kube-apiserver \(failure); \(state)")
    }

    /// Returns nil once the manifest's apiserver is ready, or else what it did instead.
    private func install(
        _ manifest: ApiserverManifest, replacing previous: Set<String>, unless isCancelled: () -> Bool
    ) async throws -> String? {
        let earlierLogs = self.containerLogs()
        let staged = try self.machine.writeWorkFile("kube-apiserver.staged.yaml", manifest.text)
        guard rename(staged, self.machine.path(ApiserverManifest.title)) == 0 else {
            throw SetupError(.unavailable, "cannot replace \(ApiserverManifest.title): \(String(cString: strerror(errno)))")
        }
        // Accumulated, because the kubelet deletes the logs of older containers.
        var starts = Set<String>()
        let deadline = ContinuousClock.now + Self.timeout
        while ContinuousClock.now < deadline, !isCancelled() {
            try await Task.sleep(for: .seconds(1))
            // Counted before the processes are, so that a container that is just starting is not taken for a crashed one.
            let isCrashLoop = starts.count >= Self.crashLoopStarts
            if !self.processes(of: manifest).isSubset(of: previous) {
                if await self.kubectl.isReady() { return nil }
            } else if isCrashLoop {
                return "keeps exiting\(self.lastLine(of: starts))"
            }
            starts.formUnion(self.containerLogs().subtracting(earlierLogs))
        }
        return "was not ready after \(Self.timeout.components.seconds) s\(self.lastLine(of: starts))"
    }

    /// The IDs of the apiserver processes that have the manifest's egress flags, or of all. `/readyz` alone would not do: the
    /// old apiserver answers it until the kubelet has noticed the change.
    private func processes(of manifest: ApiserverManifest?) -> Set<String> {
        let wanted = manifest?.command
        let matches = directoryEntries("/proc").filter { entry in
            // The process may have ended meanwhile.
            guard Int(entry) != nil, let file = try? StateFile.read("/proc/\(entry)/cmdline", as: .open) else { return false }
            let command = file.text.split(separator: "\0").map(String.init)
            guard let flags = ApiserverFlags(command) else { return false }
            return [ApiserverFlags.selector, ApiserverFlags.addressTypes].allSatisfy { name in
                wanted.map { ApiserverFlags($0)?[name] == flags[name] } ?? true
            }
        }
        return Set(matches)
    }

    /// The kubelet writes one log for each start of the container.
    private func containerLogs() -> Set<String> {
        let root = self.machine.path("/var/log/pods")
        let directories = directoryEntries(root).filter { $0.hasPrefix("kube-system_kube-apiserver-") }
            .map { "\(root)/\($0)/kube-apiserver" }
        return Set(directories.flatMap { path in directoryEntries(path).filter { $0.hasSuffix(".log") }.map { "\(path)/\($0)" } })
    }

    /// The end of one of the logs in parentheses, without the container runtime's time, stream and tag.
    private func lastLine(of logs: Set<String>) -> String {
        let lines = logs.sorted().compactMap { (try? StateFile.read($0, as: .open))?.text.split(separator: "\n").last }
        guard let message = lines.last?.split(separator: " ", maxSplits: 3).last else { return "" }
        return " (\(PrintableText.clean(String(message), limit: 400)))"
    }
}
