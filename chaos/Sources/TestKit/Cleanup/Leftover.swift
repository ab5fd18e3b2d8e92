#if canImport(Glibc)
import Glibc
#endif

/// A resource that outlives its run if the run is killed.
package enum Leftover: Sendable, Equatable, Codable {
    /// A process group, identified by its leader.
    case group(pid_t, start: UInt64)
    /// A named network namespace.
    case namespace(String)
    /// A mount point. Only mounts from this source are removed.
    case mount(String, source: String)
    /// A cgroup directory. Processes still in it move to the parent.
    case cgroup(String)
    /// The previous content of a kernel setting.
    case setting(String, was: String)
    /// A foreign process that the run has stopped with SIGSTOP.
    case stopped(pid_t, start: UInt64)
    case folder(String)
    case socket(String)

    /// The order of removal: a resource goes before those that it keeps busy.
    var removalOrder: Int {
        switch self {
        case .group, .stopped: 0
        case .setting, .mount: 1
        case .namespace, .cgroup: 2
        case .folder, .socket: 3
        }
    }
}
