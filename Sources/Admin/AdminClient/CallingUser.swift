import Glibc
import Support

/// The person behind this process, whom a daemon's sandbox keeps it from looking up.
enum CallingUser {
    /// For root, it is the user who has run sudo, or else the one who has logged in.
    static var id: UInt32 {
        guard getuid() == 0 else { return getuid() }
        let candidates: [String?] = [getenv("SUDO_UID").map { String(cString: $0) }, SmallFile.text(at: "/proc/self/loginuid")]
        return candidates.compactMap { $0.flatMap { UInt32($0) } }.first { $0 != 0 && $0 != .max } ?? 0
    }
}
