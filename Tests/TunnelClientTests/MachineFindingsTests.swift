import AdminModel
import Testing
import TunnelWire

@testable import Daemon

@Suite struct MachineFindingsTests {
    @Test func aMachineReportsOnlyWhatIsItsOwnToMend() {
        var network = NodeNetworkStatus(.waiting, reason: "no link")
        let kinds: [NodeNetworkProblem.Kind] = [.notCarried, .refusedStrangers, .refusedNeighbours, .refusedPort, .sideEffect]
        network.problems = kinds.map { NodeNetworkProblem($0, about: $0.rawValue, "") }
        #expect(MachineFindings.findings(in: network).map(\.subject) == ["refused_port", "side_effect"])
        #expect(MachineFindings.findings(in: NodeNetworkStatus(.refused, reason: "full")) == [.init("nodes", "full")])
    }

    @Test func aDiskIsARiskIfStateCannotBeSaved() {
        #expect(ResourceRisk.of(StateDisk(freeBytes: 1 << 20), isWritten: true) == nil)
        #expect(ResourceRisk.of(StateDisk(freeBytes: 4_096), isWritten: true) == .nearlyFullDisk)
        #expect(ResourceRisk.of(StateDisk(freeBytes: 0), isWritten: true) == .fullDisk)
        #expect(ResourceRisk.of(StateDisk(freeBytes: 0, isReadOnly: true), isWritten: true) == .readOnlyDisk)
        #expect(ResourceRisk.of(StateDisk(freeBytes: 0, isReadOnly: true), isWritten: false) == nil)
    }

    @Test func memoryIsARiskOnceStreamsAreRefused() {
        #expect(ResourceRisk.ofMemory(held: 799, budget: 1_000) == nil)
        #expect(ResourceRisk.ofMemory(held: 800, budget: 1_000) == .memory(budget: 1_000))
    }

    @Test(arguments: [
        (ResourceRisk.readOnlyDisk, "state_dir"), (.fullDisk, "state_dir"), (.nearlyFullDisk, "state_dir"),
        (.memory(budget: 512 << 20), "memory_budget"), (.socketBuffer(sysctl: "net.ipv4.tcp_wmem"), "net.ipv4.tcp_wmem"),
    ])
    func aReportKeepsTheSubjectAndHasRoomForTheRemedy(risk: ResourceRisk, subject: String) {
        #expect(risk.finding.subject == subject && risk.finding.message.hasSuffix(risk.remedy))
    }
}
