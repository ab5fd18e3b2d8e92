import TunnelWire

/// A client's copy of one server's pod routes. Pure.
struct PodReplica {
    /// Enough for 50 000 dual-stack Nodes; it bounds what a server can make a client hold.
    static let limit = 200_000

    /// What to ask the server for next.
    private(set) var version = PodsVersion()
    /// The routes by destination as of the last complete update; nil before the first.
    private(set) var routes: [String: PodRoute]?
    private var partial: [String: PodRoute] = [:]

    /// Returns false for the answer to an outdated query, as when a query was repeated on a new link.
    mutating func apply(_ update: PodsUpdate) -> Bool {
        guard update.from == self.version else { return false }
        if update.to.epoch != update.from.epoch { self.partial = [:] }
        for destination in update.withdrawn { self.partial[destination] = nil }
        for route in update.routes where self.partial.count < Self.limit { self.partial[route.destination] = route }
        self.version = update.to
        if update.isComplete { self.routes = self.partial }
        return true
    }
}
