import AdminModel
import Support
import TunnelWire

/// Decides whether a worker would be cut off with one controller. Sans-IO.
///
/// No probe is needed: while a worker has fewer than two links of its own, `LinkPlan` keeps dialling every other controller.
struct RedundancyWatch {
    struct Links {
        /// The controllers that the linked ones announce, each with the first address at which this worker dials it. A worker
        /// that is dialled has no addresses.
        var announced: [String: String?] = [:]
        /// The controllers with a link that no other one forwards.
        var direct: Set<String> = []
        /// `client.links`.
        var wanted: Int
        var isWaived = false
        /// The address of a link that its controller does not announce, such as a balancer's.
        var unannounced: String?

        /// Nil unless all controllers have the same one.
        var sharedAddress: String? {
            let addresses = Set<String?>(self.announced.values)
            return addresses.count == 1 ? addresses.first ?? nil : nil
        }
    }

    /// Longer than a controller's restart, and than a few dials through a balancer.
    static let gracePeriod: Duration = .seconds(15)

    /// So many spells of dependence within `memory` are flapping, if together they outlast the grace period.
    private static let fewestSpells: Int = 4
    private static let memory: Duration = .seconds(180)
    /// Once the second link has lasted so long, the flapping is over.
    private static let recovery: Duration = .seconds(90)

    private var dependentSince: Instant?
    /// Those that have ended, and that were too short to be reported.
    private var spells: [ClosedRange<Instant>] = []

    private func isFlapping(at now: Instant) -> Bool {
        self.spells.count >= Self.fewestSpells && self.spells.contains { now - $0.upperBound < Self.recovery }
            && self.spells.reduce(.zero) { $0 + ($1.upperBound - $1.lowerBound) } >= Self.gracePeriod
    }

    mutating func status(of links: Links, now: Instant) -> RedundancyStatus {
        let direct: [String] = links.direct.sorted()
        if let start = self.dependentSince, direct.count > 1, now - start < Self.gracePeriod { self.spells.append(start...now) }
        self.spells.removeAll { now - $0.upperBound > Self.memory }
        let since: Instant = self.dependentSince ?? now
        self.dependentSince = nil
        if links.isWaived { return RedundancyStatus(.waived, controllers: direct) }
        let flapping = RedundancyStatus(
            .dependent, controllers: direct,
            reason: "depends on one controller again and again, because its second link does not last; look at its line, and at "
                + "the other controllers' logs")
        if direct.count > 1, self.isFlapping(at: now) { return flapping }
        if direct.count > 1 { return RedundancyStatus(.redundant, controllers: direct) }
        guard links.announced.count > 1, links.wanted > 1 else { return RedundancyStatus(.unchecked, controllers: direct) }
        self.dependentSince = since
        if self.isFlapping(at: now), now - since < Self.gracePeriod { return flapping }
        var status = RedundancyStatus(
            now - since < Self.gracePeriod ? .pending : .dependent, controllers: direct, reason: Self.reason(links))
        status.sharedAddress = (links.sharedAddress ?? links.unannounced) == nil ? nil : true
        return status
    }

    /// With long names, the addresses make room for the remedy.
    private static func reason(_ links: Links) -> String {
        let sole: String = links.direct.first ?? "one controller"
        let others: [(name: String, address: String?)] = links.announced.filter { $0.key != sole }.map { ($0, $1) }
            .sorted { $0.name < $1.name }
        let names: String = PrintableText.list(others.map(\.name), limit: 2)
        let waiver = "if that is meant, set redundancy: {workers: false} in the cluster settings"
        let addresses: [String] = others.compactMap(\.address).withoutDuplicates()
        let detailed: String =
            if addresses.isEmpty {
                "depends on \(sole), and is not dialled by \(names); \(waiver)"
            } else if let own = links.sharedAddress {
                "depends on \(sole), which alone answers at \(own); if that is meant, or the address fails over, set "
                    + "redundancy: {workers: false} in the cluster settings"
            } else if let own = links.unannounced {
                "depends on \(sole) at \(own), and does not reach \(names); if that address fails over, or this is meant, set "
                    + "redundancy: {workers: false} in the cluster settings"
            } else {
                "depends on \(sole), and does not reach \(names) at \(PrintableText.list(addresses, limit: 2)); open that port, or "
                    + waiver
            }
        return detailed.utf8.count <= Limits.text ? detailed : "depends on \(sole), and reaches no other controller; \(waiver)"
    }
}
