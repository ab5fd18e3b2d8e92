import Foundation
import TestKit

/// A real Kubernetes control plane without nodes: etcd and kube-apiservers as child processes.
final class ControlPlane: Sendable {
    private static let etcd = "etcd"

    let layout: ControlPlaneLayout
    let programs: KubernetesPrograms
    private let processes = MutexBox<[String: ChildProcess]>([:])

    init(_ layout: ControlPlaneLayout, _ programs: KubernetesPrograms) {
        self.layout = layout
        self.programs = programs
    }

    /// Recreates the directory with new certificates, and returns when every apiserver is ready. Call `stop` even if it throws.
    func start(leftovers: Leftovers? = nil) async throws {
        try await self.writeFiles()
        try self.start(Self.etcd, self.layout.etcdCommand(self.programs), on: self.layout.etcdHost, leftovers)
        for apiserver in self.layout.apiservers {
            try self.start(apiserver.name, self.layout.apiserverCommand(apiserver, self.programs), on: apiserver.host, leftovers)
        }
        for apiserver in self.layout.apiservers { try await self.waitUntilReady(apiserver) }
    }

    func stop() async {
        // The apiservers first: they are slow to exit without etcd.
        for name in self.layout.apiservers.map(\.name) + [Self.etcd] { await self.process(name)?.stop() }
    }

    func process(_ name: String) -> ChildProcess? { self.processes.with { $0[name] } }
    func isRunning(_ name: String) -> Bool { self.process(name)?.isRunning ?? false }

    /// The kubeconfig that reaches an apiserver directly.
    func directKubeconfig(_ name: String) -> String { self.layout.file("\(name).kubeconfig") }

    func kubectl(_ apiserver: String) -> KubectlCommand {
        KubectlCommand(program: self.programs.kubectl, kubeconfig: self.directKubeconfig(apiserver), timeout: .seconds(5))
    }

    /// Writes the kubeconfig for a client's forward and returns its path.
    func writeKubeconfig(for client: String, forward address: String) throws -> String {
        let path = self.layout.file("\(client).kubeconfig")
        try self.write(self.layout.kubeconfig(address), to: path)
        return path
    }

    private func waitUntilReady(_ apiserver: ControlPlaneLayout.Apiserver) async throws {
        let deadline = ContinuousClock.now + .seconds(90)
        let probe = apiserver.host.command(self.kubectl(apiserver.name).raw("/readyz"))
        while let failure = await ProgramCaller().call(probe, within: .seconds(10)).failure {
            if let dead = [Self.etcd, apiserver.name].first(where: { !self.isRunning($0) }) {
                throw TestError("\(dead) exited: see \(self.layout.file("\(dead).log"))", isUnsupported: true)
            }
            guard ContinuousClock.now < deadline else {
                let log = self.layout.file("\(apiserver.name).log")
                throw TestError("\(apiserver.name) is not ready within 90s: \(failure); see \(log)", isUnsupported: true)
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }

    private func writeFiles() async throws {
        let files = FileManager.default
        try? files.removeItem(atPath: self.layout.folder)
        try files.createDirectory(
            atPath: self.layout.folder, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        for (name, text) in self.layout.extensions { try self.write(text, to: self.layout.file(name)) }
        for command in self.layout.certificateCommands(self.programs) {
            if let failure = await ProgramCaller().call(command, within: .seconds(60)).failure {
                throw TestError("\(command.prefix(2).joined(separator: " ")): \(failure)", isUnsupported: true)
            }
        }
        for apiserver in self.layout.apiservers {
            try self.write(self.layout.kubeconfig(apiserver.address), to: self.directKubeconfig(apiserver.name))
        }
    }

    private func write(_ text: String, to path: String) throws {
        guard FileManager.default.createFile(atPath: path, contents: Data(text.utf8), attributes: [.posixPermissions: 0o600])
        else { throw TestError("cannot write \(path)") }
    }

    private func start(_ name: String, _ command: [String], on host: TestHost, _ leftovers: Leftovers?) throws {
        let process = try ChildProcess.start(
            command, name: name, log: self.layout.file("\(name).log"), on: host, leftovers: leftovers)
        self.processes.with { $0[name] = process }
    }
}
