import FoundationEssentials
import Provisioning
import Support

/// Runs kubectl as the cluster's administrator, against this machine's own apiserver.
struct Kubectl: Sendable {
    static let adminKubeconfig = "/etc/kubernetes/admin.conf"

    let server: String
    private let prefix: [String]

    init(_ machine: Machine, address: String) {
        self.server = "https://\(address)"
        self.prefix = [
            "kubectl", "--kubeconfig=\(machine.path(Self.adminKubeconfig))", "--server=\(self.server)",
            "--tls-server-name=kubernetes", "--request-timeout=30s",
        ]
    }

    /// Returns the standard output.
    @discardableResult
    func run(_ arguments: String...) async throws -> String { try await self.output(arguments) }

    /// Reads from the namespace kube-system. Nil if there is no such object.
    func get<Object: Decodable>(_ type: Object.Type, _ arguments: String...) async throws -> Object? {
        let json = try await self.output(["get", "--namespace=kube-system", "--ignore-not-found", "--output=json"] + arguments)
        return json.isEmpty ? nil : try JSONDecoder().decode(type, from: Data(json.utf8))
    }

    func patch(_ object: String, with json: String) async throws {
        try await self.run("patch", "--namespace=kube-system", object, "--type=merge", "--patch=\(json)")
    }

    func isReady() async -> Bool { (try? await self.run("get", "--raw=/readyz")) != nil }

    /// Nil if the request succeeds.
    func failure(toGet path: String) async -> String? {
        guard let result = try? await Subprocess.run(self.prefix + ["get", "--raw=\(path)", "--request-timeout=10s"]) else {
            return "kubectl did not finish"
        }
        return result.succeeded ? nil : Self.reason(in: result)
    }

    private static func reason(in result: Subprocess) -> String {
        PrintableText.clean(String(result.errors.split(separator: "\n").last ?? ""), limit: 400)
    }

    private func output(_ arguments: [String]) async throws -> String {
        let result = try await Subprocess.run(self.prefix + arguments)
        guard result.succeeded else {
            let reason = Self.reason(in: result)
            throw SetupError(
                .unavailable,
                "kubectl \(arguments[0]) failed (\(reason)); check this machine's apiserver and \(Self.adminKubeconfig), "
                    + "then repeat this command")
        }
        return result.output
    }
}

/// The few fields of Kubernetes objects that the setup reads.
struct KubernetesObject: Decodable {
    struct List: Decodable {
        let items: [KubernetesObject]
    }

    struct Metadata: Decodable {
        let name: String?
        let resourceVersion: String?
        let annotations: [String: String]?
    }

    struct Spec: Decodable {
        let nodeName: String?
        let volumes: [Volume]?
        let template: Template?
    }

    struct Volume: Decodable {
        let hostPath: [String: String]?
    }

    struct Template: Decodable {
        struct Spec: Decodable {
            let nodeSelector: [String: String]?
        }

        let spec: Spec
    }

    let metadata: Metadata
    let spec: Spec?
    let data: [String: String]?
}
