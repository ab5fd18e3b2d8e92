import AdminModel
import Support

extension SetupTrial {
    /// Longer than a dial that is not answered, and than a few through a balancer.
    private static let secondLinkTime: Duration = .seconds(8)

    /// A worker that reaches one of several controllers works, until that one is lost.
    func tryRedundancy() async throws -> Result {
        let deadline: ContinuousClock.Instant = .now + Self.secondLinkTime
        while true {
            guard case .client(let status) = try await self.admin.status() else { return .skipped("no client answers") }
            let redundancy: RedundancyStatus = status.redundancy
            guard let reason = redundancy.reason else { return .passed }
            if redundancy.state == .dependent || .now > deadline { return .doubtful("This worker \(reason).") }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
