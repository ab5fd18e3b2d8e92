import Glibc

/// RLIMIT_NOFILE.
enum OpenFileLimit {
    /// Enough for any server, and equal to the limit in the systemd units.
    private static let wanted: rlim_t = 262_144

    /// Raises the soft limit towards the hard limit. Shells leave it at 1024, and each connection needs a file descriptor.
    static func raise() {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0, limit.rlim_cur < Self.wanted else { return }
        limit.rlim_cur = min(limit.rlim_max, Self.wanted)
        _ = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
}
