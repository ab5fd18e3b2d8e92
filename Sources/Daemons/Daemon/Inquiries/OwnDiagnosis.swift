import AdminModel
import Foundation
import Settings
import Support

/// Runs `gotunnelctl doctor` on a daemon's own configuration. A child has the daemon's user and sandbox, and cannot stall it.
struct OwnDiagnosis: Sendable {
    private struct Report: Decodable {
        struct Section: Decodable {
            let checks: [InquiryAnswer.Check]
        }

        let daemons: [Section]
    }

    let configuration: String
    /// The variables with which the daemon was started. It has since hidden its token from its children.
    let environment: ConfigEnvironment

    private static let timeout: Duration = .seconds(60)
    private static let statusesWorstLast: [String] = ["ok", "skipped", "warning", "fault"]

    /// The daemons are links to gotunnelctl, or lie beside it.
    private static var program: String {
        guard let own = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe") else { return "gotunnelctl" }
        return URL(filePath: own).deletingLastPathComponent().appending(path: "gotunnelctl").path
    }

    func run() async -> InquiryAnswer {
        // The child must not act as the service.
        var environment: [String: String] = ProcessInfo.processInfo.environment.filter { name, _ in
            !["NOTIFY_", "WATCHDOG_", "LISTEN_"].contains(where: name.hasPrefix)
        }
        environment[SecretSource.variable] = self.environment.environment[SecretSource.variable]
        let command: [String] = [
            Self.program, "doctor", "--json", "--for-server", "--timeout=3", "--config=\(self.configuration)",
        ]
        let finished: Spawn.Finished? = try? await Spawn.run(
            command, environment: environment, searchesPath: true, output: .captured(limit: 4 << 20), timeout: Self.timeout)
        guard let finished, case .exit = finished.end, let report = try? AdminJSON.decode(Report.self, from: finished.output)
        else { return InquiryAnswer(refusal: "\(Self.program) is missing there, or did not finish within \(Self.timeout)") }
        return InquiryAnswer(checks: Self.fitting(report.daemons.flatMap(\.checks)))
    }

    /// Leaves out the least severe lines until the rest fits into an answer.
    static func fitting(_ checks: [InquiryAnswer.Check]) -> [InquiryAnswer.Check] {
        var room: Int = InquiryAnswer.sizeLimit - 1_024
        let worstFirst: [Int] = Self.statusesWorstLast.reversed().flatMap { status in
            checks.indices.filter { checks[$0].status == status }
        }
        let kept: [Int] = worstFirst.prefix { index in
            // Texts can always be encoded.
            room -= ((try? AdminJSON.encode(checks[index]))?.count ?? 0) + 1
            return room >= 0
        }
        let rest = InquiryAnswer.Check(
            check: "daemon", status: "skipped", message: "\(checks.count - kept.count) more lines did not fit")
        return kept.sorted().map { checks[$0] } + (kept.count < checks.count ? [rest] : [])
    }
}
