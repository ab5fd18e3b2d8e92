import AdminClient
import AdminModel
import ArgumentParser
import Foundation
import Glibc
import Provisioning

/// `gotunnelctl stop`.
struct Stop: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Drain and stop the process.",
        discussion: """
            Returns when the process has exited. As a service's ExecStop=, it detects whether the service is being \
            restarted; then systemd keeps the connections for the next process (FileDescriptorStoreMax=), and nothing is \
            drained.
            """)

    @OptionGroup var connection: Connection

    @Option(help: ArgumentHelp("The service; by default the one that this command runs in.", valueName: "unit"))
    var unit: String?

    @OptionGroup var consent: Consent

    func run() async throws {
        let client = self.connection.client
        try await self.consent.confirmLockout(client)
        // systemd passes the main PID to ExecStop=.
        let named = ProcessInfo.processInfo.environment["MAINPID"].flatMap { pid_t($0) }
        let process = try await self.retryingDuringUpgrade(named) { try await Self.processID(client) }
        let service: ServiceUnit? = (self.unit ?? ServiceUnit.own).map { ServiceUnit(name: $0) }
        let store: StopRequest? = await service?.storeForRestart()
        report(try await self.retryingDuringUpgrade(process) { try await client.stop(store ?? StopRequest()) })
        while Self.isAlive(process) { try await Task.sleep(for: .milliseconds(20)) }
    }

    /// Decodes nothing else of the status, so that a daemon of any version can be stopped.
    private static func processID(_ client: AdminClient) async throws -> pid_t {
        struct Status: Decodable {
            struct Process: Decodable { let pid: pid_t }
            let process: Process
        }
        let status: Status = try AdminClient.decode(await client.raw("/v1/status"))
        return status.process.pid
    }

    /// Retries while an upgrade makes the process refuse or not answer. The new program is then the one that stops.
    private func retryingDuringUpgrade<Answer>(_ process: pid_t?, _ request: () async throws -> Answer) async throws -> Answer {
        let end = ContinuousClock.now + Self.upgradeTimeout
        while true {
            do {
                return try await request()
            } catch let error as AdminClientError where error.status == 503 || (error.status == nil && error.exitCode == 69) {
                // The listening socket outlasts the exec that resets a request.
                let isRunning: Bool = process.map(Self.isAlive) ?? ((try? self.connection.client.checkSocket()) != nil)
                guard isRunning, ContinuousClock.now < end else { throw error }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    /// The wait for an upgrade to finish. The units give a client 30 s to stop, of which the drain may need five.
    private static let upgradeTimeout = Duration.seconds(20)

    /// A zombie has exited, unless it has other threads: the main thread is one while another thread calls execve(2).
    private static func isAlive(_ process: pid_t) -> Bool {
        guard kill(process, 0) == 0 || errno == EPERM else { return false }
        // The file is gone once the process has been reaped.
        let stat = try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8)
        // proc_pid_stat(5): after the name come the state, and 17 fields later the number of threads.
        guard let fields = stat?.split(separator: ")").last?.split(separator: " "), fields.count > 17 else { return true }
        return fields[0] != "Z" || fields[17] != "1"
    }
}

/// A service of systemd, as systemctl shows it.
struct ServiceUnit {
    let name: String

    /// systemd compares each stored descriptor with all others; beyond this it is busy for too long.
    private static let maximumConnections = 2_000

    /// The service that this process belongs to.
    static var own: String? {
        guard let text = try? String(contentsOfFile: "/proc/self/cgroup", encoding: .utf8) else { return nil }
        return text.split(whereSeparator: { "/\n".contains($0) }).map(String.init).last { $0.hasSuffix(".service") }
    }

    /// The capacity of the file descriptor store if the service is being restarted; nil if it is not, or has no store.
    func storeForRestart() async -> StopRequest? {
        let jobs = await Self.systemctl(["list-jobs", "--no-legend", "--plain", "--no-pager"]) ?? ""
        let isRestart = jobs.split(separator: "\n").contains { line in
            let words = line.split(separator: " ")
            return words.contains(Substring(self.name)) && words.contains("restart")
        }
        guard isRestart else { return nil }
        let answer = await Self.systemctl(["show", "--property=FileDescriptorStoreMax", "--value", self.name]) ?? ""
        let capacity = Int(answer.trimmingCharacters(in: .whitespacesAndNewlines)) ?? 0
        guard capacity > StopRequest.spare else { return nil }
        return StopRequest(store: min(capacity - StopRequest.spare, Self.maximumConnections), capacity: capacity)
    }

    private static func systemctl(_ arguments: [String]) async -> String? {
        // The machine may have no systemd.
        try? await Subprocess.output(of: ["systemctl"] + arguments)
    }
}
