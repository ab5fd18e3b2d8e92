/// Decides when a client gives a session up before its resume window is over. Pure.
///
/// A reset connection costs a kubelet nothing, a silent one most of a minute. But neither sign of death is enough alone: a link may
/// stall and come back, and a server that is cut off from its peers reports all of them dead.
enum FailFast {
    struct Link {
        var server: String
        /// Heartbeats go unanswered, or the link was dropped for that.
        var isSilent: Bool
        /// The servers that this one reports dead; nil if it has no working link, or does not report.
        var reportsDead: Set<String>?
    }

    /// The servers whose links are silent and which every server that does answer reports dead.
    static func deadServers(among links: [Link]) -> Set<String> {
        let reports = links.filter { !$0.isSilent }.compactMap(\.reportsDead)
        guard !reports.isEmpty else { return [] }
        return Set(links.filter(\.isSilent).map(\.server).filter { server in reports.allSatisfy { $0.contains(server) } })
    }
}
