import Netlink

/// Keeps a copy of the machine's networks.
struct NetworksWatch {
    private(set) var networks = MachineNetworks()
    // Without the kernel's notifications, each check reads everything.
    private let changes = try? RoutingChanges.ofEvents()
    private var isCurrent: Bool = false

    /// Returns whether they have changed. If they cannot be read, the last copy stays.
    mutating func refresh() -> Bool {
        if self.changes?.contain(where: self.networks.areChanged) ?? true { self.isCurrent = false }
        guard !self.isCurrent, let networks = try? MachineNetworks.read() else { return false }
        defer { self.networks = networks }
        self.isCurrent = true
        return networks != self.networks
    }
}
