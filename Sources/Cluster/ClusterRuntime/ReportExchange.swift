import ClusterAPI
import TunnelWire

/// This server's `ServerReport` and those of its linked peers. Sans-IO.
package struct ReportExchange: Sendable {
    package var own = ServerReport()
    package private(set) var received: [ServerName: ServerReport] = [:]
    package private(set) var linked: Set<ServerName> = []
    private var sent: [ServerName: ServerReport] = [:]
    /// Kept when the peer's link ends: the settings still exist.
    private var hasPeerWithSettings = false

    package init() {}

    package mutating func link(_ name: ServerName) {
        self.unlink(name)
        self.linked.insert(name)
    }

    package mutating func unlink(_ name: ServerName) {
        self.linked.remove(name)
        self.received[name] = nil
        self.sent[name] = nil
    }

    package mutating func receive(_ report: ServerReport, from name: ServerName) {
        guard self.linked.contains(name) else { return }
        self.received[name] = report
        self.hasPeerWithSettings = self.hasPeerWithSettings || report.hasSettings
    }

    /// The peers to send `own` to now.
    package mutating func takeRecipients() -> [ServerName] {
        let names = self.linked.filter { self.sent[$0] != self.own }.sorted()
        for name in names { self.sent[name] = self.own }
        return names
    }

    /// A control link may drop a message, so reports are repeated.
    package mutating func repeatAll() { self.sent = [:] }

    /// Whether a peer has cluster settings, or has yet to say so.
    package var mayHaveSettings: Bool {
        self.hasPeerWithSettings || self.linked.contains { self.received[$0] == nil }
    }

    package var policyDifferences: [ServerName] { self.received.filter { $0.value.policy != self.own.policy }.keys.sorted() }

    /// A server that cannot write its state, this one before any other.
    package func diskProblem(own name: ServerName) -> (server: ServerName, problem: String)? {
        let reports = [(name, self.own)] + self.received.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        return reports.lazy.compactMap { name, report in report.diskProblem.map { (name, $0) } }.first
    }
}
