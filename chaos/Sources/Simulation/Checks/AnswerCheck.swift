import ClusterAPI
import ClusterCore

/// Checks that every answer matches its request and was true at some time while the request was pending.
struct AnswerCheck: Sendable {
    struct Question: Sendable {
        var place: Int
        var request: LeaderRequest
        var askedAt: Int64
    }

    /// Not answered yet, by id.
    private(set) var open: [UInt64: Question] = [:]

    mutating func asked(_ id: UInt64, _ question: Question) { self.open[id] = question }

    /// The request was withdrawn.
    mutating func dropped(_ id: UInt64) { self.open[id] = nil }
    mutating func dropped(place: Int) { self.open = self.open.filter { $0.value.place != place } }

    mutating func answered(
        _ id: UInt64, _ outcome: RequestOutcome, by place: Int, _ commits: CommitCheck
    ) -> String? {
        guard let question = self.open.removeValue(forKey: id), question.place == place else {
            return "s\(place) answers the request \(id), which is not pending there"
        }
        guard case .assigned(let mapped) = outcome, case .port(let request) = question.request else { return nil }
        guard mapped.client == request.client, mapped.exposure == request.exposure else {
            return "\(request.client)/\(request.exposure) asked and was told the port of \(mapped.client)/\(mapped.exposure)"
        }
        let key = CommitCheck.GrantKey(port: mapped.port, token: mapped.token)
        guard let grant = commits.grants[key] else {
            return
                "\(request.client)/\(request.exposure) is told port \(mapped.port) with token \(mapped.token.text), which is not committed"
        }
        if let end = grant.endedAt, end < question.askedAt {
            return """
                \(request.client)/\(request.exposure) is told port \(mapped.port) with token \(mapped.token.text), \
                which had ended \((question.askedAt - end) / 1_000_000) ms before it asked
                """
        }
        return nil
    }
}
