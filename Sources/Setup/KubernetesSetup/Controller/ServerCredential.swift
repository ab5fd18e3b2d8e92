import FoundationEssentials
import Provisioning
import Settings
import StateFiles

/// Creates the server's ServiceAccount, and keeps its kubeconfig in step with the cluster's token and CA.
struct ServerCredential: Sendable {
    let machine: Machine
    let kubectl: Kubectl

    static let secretName = "kubeconfig"

    func applyAccount() async throws -> Outcome {
        let lines = try await self.kubectl.run("apply", "--filename=\(self.objectsFile())").split(separator: "\n")
        return lines.allSatisfy { $0.hasSuffix(" unchanged") } ? .unchanged : .done
    }

    func deleteAccount() async throws -> Outcome {
        try await self.kubectl.run("delete", "--ignore-not-found", "--filename=\(self.objectsFile())").isEmpty
            ? .unchanged : .done
    }

    func writeKubeconfig() async throws -> Outcome {
        let path = self.machine.secret(Self.secretName)
        let old = try StateFile.read(path, as: .open)?.text
        if let old, !old.hasPrefix(ServerAccount.kubeconfigHeader) { return .skipped("kept the existing file") }
        let new = ServerAccount.kubeconfig(
            server: self.kubectl.server, authority: try await self.authority(), token: try await self.token())
        guard new != old else { return .unchanged }
        try StateFile.makeDirectory(self.machine.secretsDirectory)
        try StateFile.write(Array(new.utf8), to: path, mode: 0o600)
        // systemd copies the secrets when the service starts. Without it, the server reads this file before each request.
        if self.machine.usesSystemd {
            try await Subprocess.output(of: ["systemctl", "try-restart", Role.server.daemon])
        }
        return .done
    }

    private func objectsFile() throws -> String { try self.machine.writeWorkFile("rbac.yaml", ServerAccount.objects) }

    /// From admin.conf, which holds both the old and the new CA during a rotation.
    private func authority() async throws -> String {
        let data = try await self.kubectl.run(
            "config", "view", "--flatten", "--minify", "--output=jsonpath={.clusters[0].cluster.certificate-authority-data}")
        guard data.isEmpty else { return data }
        throw SetupError(
            .configuration,
            "\(self.kubectl.kubeconfig) names no CA by which the server could verify the apiserver; give it a certificate-authority "
                + "and no insecure-skip-tls-verify, then repeat this command")
    }

    /// kube-controller-manager fills it in, and may first have to win an election after an apiserver's restart.
    private func token() async throws -> String {
        let deadline = ContinuousClock.now + .seconds(120)
        while ContinuousClock.now < deadline {
            let secret = try await self.kubectl.get(KubernetesObject.self, ServerAccount.tokenSecret)
            if let token = secret?.data?["token"].flatMap({ Data(base64Encoded: $0) }) {
                return String(decoding: token, as: UTF8.self)
            }
            try await Task.sleep(for: .seconds(1))
        }
        throw SetupError(
            .temporary,
            "\(ServerAccount.tokenSecret) in kube-system has no token; check kube-controller-manager, then repeat this command")
    }
}
