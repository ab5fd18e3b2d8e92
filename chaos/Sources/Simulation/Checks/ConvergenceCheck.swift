import TunnelWire

/// Checks that no running server is declared dead after healing.
struct ConvergenceCheck: Sendable {
    /// When the quiet period began; nil while faults are being injected.
    var quietSince: Int64?

    func dead(_ name: ServerName, saidBy other: ServerName, at time: Int64) -> String? {
        guard let quietSince, time >= quietSince else { return nil }
        return "\(other) declares \(name) dead, which is running and reachable"
    }
}
