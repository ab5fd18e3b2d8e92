import Netlink

/// Keeps a copy of the host's networks.
struct HostWatch {
    private(set) var host = HostNetworks()
    // Without the kernel's notifications, each check reads everything.
    private let changes = try? RoutingChanges.ofEvents()
    private var isCurrent: Bool = false

    /// Returns whether they have changed. If they cannot be read, the last copy stays.
    mutating func refresh() -> Bool {
        if self.changes?.contain(where: self.host.areChanged) ?? true { self.isCurrent = false }
        guard !self.isCurrent, let host = try? HostNetworks.read() else { return false }
        defer { self.host = host }
        self.isCurrent = true
        return host != self.host
    }
}
