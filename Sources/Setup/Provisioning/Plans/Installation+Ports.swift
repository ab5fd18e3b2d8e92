import Addresses
import Settings

/// Keeps a worker off the ports of the machine's other daemons.
extension Installation {
    /// Throws if a worker that the controllers dial would take another daemon's port.
    package func expectFree(dialledAt listen: HostPort) throws(SetupError) {
        guard listen != self.dialledListen else { return }
        try self.otherListeners.expectFree(listen) {
            "get an invitation with --dial HOST:\($0), or behind a port forward pass --listen :\($0)"
        }
    }

    /// Where a worker has to listen for direct links, if not where its configuration says.
    func directListen(for record: SetupRecord) -> String? {
        guard self.role == .client, record.nodeNetwork != nil, record.listen == nil else { return nil }
        guard let settings = try? self.clientSettings(in: .current(environment: [:])),
            settings.kubernetes?.allowsDirectLinks != false, self.otherListeners.owner(of: settings.listen) != nil
        else { return self.record?.directListen }
        return self.otherListeners.alternative(to: settings.listen)?.description
    }
}
