/// Checks that `hedge_dial` does not multiply the load on a backend that is always slow.
enum HedgeChecker {
    /// A share of fewer opens says too little.
    private static let minimumOpens = 100

    static func dialHedges(_ expectation: Expectation, _ share: Double, _ run: RunAnalysis) -> Verdict {
        guard let record = run.history.hedges, record.opens >= Self.minimumOpens else {
            return .of(expectation, holds: false, "fewer than \(Self.minimumOpens) streams were opened")
        }
        let allowed = share * Double(record.opens)
        return .of(
            expectation, holds: Double(record.dialHedges) < allowed && Double(record.accepted - record.opens) <= allowed,
            "\(record.dialHedges) dial hedges and \(record.accepted) connections at the apiservers for \(record.opens) opens")
    }
}
