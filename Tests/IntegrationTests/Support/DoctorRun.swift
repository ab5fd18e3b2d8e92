import TestKit
import Testing

/// One run of `gotunnelctl doctor --json` on a node.
struct DoctorRun: CustomStringConvertible {
    /// `STATUS CHECK SUBJECT: MESSAGE; REMEDY`.
    let lines: [String]

    var description: String { self.lines.joined(separator: "\n") }
    var faults: [String] { self.lines.filter { $0.hasPrefix("fault") } }

    /// - Parameter wrapper: a command that execs the program.
    init(_ deployment: Deployment, _ id: String, timeout: Int = 20, wrapper: [String] = []) async throws {
        let command = [try Programs.ctl, "doctor", "--json", "--timeout=\(timeout)", "--config"]
        let host = try #require(deployment.topology.host(of: id))
        let result = try await Command.result(
            of: host.command(wrapper + command + [deployment.topology.configurationFile(id)]), within: .seconds(120))
        self.lines = try JSON(result.output)["daemons"].items.flatMap { $0["checks"].items }.map { finding in
            let words = ["status", "check", "subject", "message", "remedy"].map { finding[$0].text ?? "" }
            return "\(words[0]) \(words[1]) \(words[2]): \(words[3]); \(words[4])"
        }
        #expect(result.end == .exit(self.faults.isEmpty ? 0 : 1), "\(result)")
    }

    /// Whether one line starts with `verdict`, such as `fault port`, and has all the words.
    func has(_ verdict: String, _ words: String...) -> Bool {
        self.lines.contains { $0.hasPrefix("\(verdict) ") && words.allSatisfy($0.contains) }
    }

    /// Whether the check ran and has nothing to report.
    func passes(_ check: String) -> Bool {
        self.has("ok \(check)") && !self.has("fault \(check)") && !self.has("warning \(check)")
    }
}
