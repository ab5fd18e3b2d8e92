import Support
import TunnelWire

/// Tells whether a worker's line keeps breaking. Sans-IO.
///
/// A break counts only once the same process of the server has been reached again, so that a restart there is none.
struct LinkBreaks {
    private static let memory: Duration = .seconds(300)
    private static let fewest: Int = 4
    /// A line that has been mended is no longer reported after this time.
    private static let recovery: Duration = .seconds(120)

    /// By the server's name: its instance when the link broke.
    private var broken: [String: WireID] = [:]
    /// By the server's name: when the link last came back, up to `fewest` times.
    private var returns: [String: [Instant]] = [:]

    mutating func broke(to server: String, instance: WireID) { self.broken[server] = instance }

    mutating func linked(to server: String, instance: WireID, now: Instant) {
        guard self.broken.removeValue(forKey: server) == instance else { return }
        self.returns[server] = self.returns[server, default: []].suffix(Self.fewest - 1) + [now]
    }

    /// Nil unless a link keeps breaking.
    func problem(now: Instant) -> String? {
        let servers: [String] = self.returns.filter { _, times in
            times.count == Self.fewest && now - times[0] < Self.memory && now - times[Self.fewest - 1] < Self.recovery
        }.keys.sorted()
        guard !servers.isEmpty else { return nil }
        return "its link to \(PrintableText.list(servers, limit: 2)) keeps breaking, \(Self.fewest) times or more in 5 minutes; "
            + "look at its Wi-Fi, its router's NAT and its provider"
    }
}
