import Addresses
import AdminModel
import Settings
import Support
import Testing

@testable import Doctor

func address(_ text: String) throws -> HostPort { try #require(HostPort(text)) }

func process(descriptors: Int = 20, memory: Int = 0) -> ProcessStatus {
    ProcessStatus(
        pid: 1, startedAt: Timestamp(milliseconds: 0), uptimeSeconds: 5, memoryBytes: memory, memoryBudgetBytes: 1_000,
        residentBytes: 0, openFds: descriptors)
}

func daemon(_ state: DaemonFacts.State, config: String = "/etc/gotunnel/server.yaml") -> DaemonFacts {
    DaemonFacts(role: .server, config: config, socket: "/run/gotunnel/server.sock", state: state)
}

/// A running server `c1`.
func server(_ change: (inout ServerStatus) -> Void = { _ in }) -> DaemonFacts {
    var status = ServerStatus(name: "c1", ready: true, draining: false, clients: 0, streams: 0, services: [], process: process())
    change(&status)
    return daemon(.running(.server(status)))
}

extension Finding {
    var line: String { [self.subject, self.message, self.remedy].compactMap(\.self).joined(separator: " | ") }

    func says(_ status: Status, _ words: String...) -> Bool { self.status == status && words.allSatisfy(self.line.contains) }
}

extension [Finding] {
    subscript(check: Finding.Check) -> [Finding] { self.filter { $0.check == check } }

    var problems: [Finding] { self.filter { $0.status == .warning || $0.status == .fault } }

    /// Whether this is the only warning or fault.
    func blames(_ check: Finding.Check, _ status: Finding.Status, _ words: String...) -> Bool {
        self.problems.map(\.check) == [check] && self.problems[0].status == status
            && words.allSatisfy(self.problems[0].line.contains)
    }
}
