import AdminModel
import ArgumentParser
import Foundation

/// `Microbenchmarks allocations`: counts each workload's allocations and checks them against its ceiling.
struct AllocationsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "allocations", abstract: "Counts the allocations of each workload. Run it by scripts/allocations.")

    @Option(help: "The file with the most that each workload may allocate; one above that fails.")
    var ceilings: String?
    @Flag(help: "Write what was counted to the file of --ceilings.")
    var update = false
    @Flag(help: "Print names and allocations as JSON.")
    var json = false
    @Option(help: "Print the stack of each allocation in one run of this workload instead.")
    var trace: String?

    func validate() throws {
        if self.update, self.ceilings == nil { throw ValidationError("--update needs --ceilings") }
    }

    func run() throws {
        guard let counter = AllocationCounter() else {
            return try self.fail("nobody counts allocations here; run scripts/allocations", code: 69)
        }
        if let name = self.trace {
            guard let workload = Workload.all.first(where: { $0.name == name }) else {
                return try self.fail("there is no workload \"\(name)\"", code: 64)
            }
            return counter.trace(workload)
        }
        let ceilings = try self.ceilings.map { try AllocationCeilings(path: $0) }
        let counts = Workload.all.map { AllocationCount(workload: $0, allocations: counter.count($0)) }
        let measured = AllocationCeilings(counts)
        print(self.json ? try measured.json() : self.table(counts, ceilings), terminator: "")
        if self.update, let path = self.ceilings { return try measured.write(to: path) }
        try ceilings.map { try self.judge(counts, $0) }
    }

    private func table(_ counts: [AllocationCount], _ ceilings: AllocationCeilings?) -> String {
        var table = Table([.init("workload"), .init("allocations", .right), .init("for each"), .init("at most", .right)])
        for count in counts {
            table.add([count.name, count.text, count.unit, ceilings?[count.name].map(AllocationCount.text) ?? ""])
        }
        return table.render()
    }

    /// Fails with a line for each workload above its ceiling, and reports ceilings that are too high to catch a regression.
    private func judge(_ counts: [AllocationCount], _ ceilings: AllocationCeilings) throws {
        var isAbove = false
        for count in counts where count.allocations != ceilings[count.name] {
            let line = "\(count.name): \(count.text) allocations for each \(count.unit)"
            let ceiling = ceilings[count.name].map(AllocationCount.text)
            if let ceiling, count.allocations < ceilings[count.name] ?? 0 {
                print("note: \(line); its ceiling of \(ceiling) can be lowered")
            } else {
                isAbove = true
                self.complain("FAIL: \(line); \(ceiling.map { "at most \($0) are allowed" } ?? "it has no ceiling yet")")
            }
        }
        if isAbove { throw ExitCode(1) }
    }

    private func fail(_ message: String, code: Int32) throws {
        self.complain("allocations: \(message)")
        throw ExitCode(code)
    }

    private func complain(_ line: String) {
        fflush(nil)  // keeps the output in order
        FileHandle.standardError.write(Data((line + "\n").utf8))
    }
}
