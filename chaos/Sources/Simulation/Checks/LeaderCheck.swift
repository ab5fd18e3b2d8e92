/// Checks that no two processes lead the same term.
struct LeaderCheck: Sendable {
    private struct Process: Equatable, Sendable {
        var place: Int
        var incarnation: Int
        var name: String
    }

    private var leaders: [UInt64: Process] = [:]

    func isLeader(_ place: Int, incarnation: Int, of term: UInt64) -> Bool {
        self.leaders[term].map { $0.place == place && $0.incarnation == incarnation } ?? false
    }

    mutating func leads(_ place: Int, incarnation: Int, name: String, term: UInt64) -> String? {
        let process = Process(place: place, incarnation: incarnation, name: name)
        guard let known = self.leaders.updateValue(process, forKey: term), known != process else { return nil }
        return
            "\(name) (incarnation \(incarnation)) leads term \(term), which \(known.name) (incarnation \(known.incarnation)) has led"
    }
}
