import Daemon

/// The kernel's settings and resources. A value is nil or empty if it cannot be read.
struct ResourceFacts: Sendable {
    struct Usage: Sendable {
        var used: Int
        var limit: Int
    }

    var defaultCongestionControl: String?
    /// The algorithms that a process without privileges may choose.
    var allowedCongestionControl: [String] = []
    var availableCongestionControl: [String] = []
    /// The daemon's soft RLIMIT_NOFILE.
    var descriptorLimit: Int?
    var conntrack: Usage?
    var disk: StateDisk?
}
