#if canImport(Glibc)
import Glibc
#endif

/// The exit status of a process.
package enum ProcessEnd: Sendable, Equatable, CustomStringConvertible {
    case exit(Int32)
    case signal(Int32)
    /// Other code has reaped the process, so its status is unknown.
    case unseen

    /// Decodes a wait(2) status.
    init(status: Int32) {
        let number = status & 0x7f
        self = number == 0 ? .exit(status >> 8 & 0xff) : .signal(number)
    }

    /// `exit 0`, `SIGKILL`.
    package var description: String {
        switch self {
        case .exit(let code): "exit \(code)"
        case .unseen: "ended unseen"
        case .signal(let number): Self.names[number] ?? "signal \(number)"
        }
    }

    private static let names: [Int32: String] = [
        SIGHUP: "SIGHUP", SIGINT: "SIGINT", SIGQUIT: "SIGQUIT", SIGILL: "SIGILL", SIGTRAP: "SIGTRAP", SIGABRT: "SIGABRT",
        SIGBUS: "SIGBUS", SIGFPE: "SIGFPE", SIGKILL: "SIGKILL", SIGUSR1: "SIGUSR1", SIGSEGV: "SIGSEGV", SIGUSR2: "SIGUSR2",
        SIGPIPE: "SIGPIPE", SIGALRM: "SIGALRM", SIGTERM: "SIGTERM", SIGXCPU: "SIGXCPU", SIGXFSZ: "SIGXFSZ", SIGSYS: "SIGSYS",
    ]
}

/// Resource limits for a new process, both soft and hard. Nil inherits the limit.
package struct ProcessLimits: Sendable, Equatable {
    /// RLIMIT_NOFILE.
    package var openFiles: Int?
    /// RLIMIT_AS, in bytes.
    package var memory: Int?
    /// RLIMIT_FSIZE, in bytes.
    package var fileSize: Int?

    package init(openFiles: Int? = nil, memory: Int? = nil, fileSize: Int? = nil) {
        self.openFiles = openFiles
        self.memory = memory
        self.fileSize = fileSize
    }

    /// The wrapper that sets the limits and execs the program; empty if there are none.
    var command: [String] {
        let options = [("nofile", self.openFiles), ("as", self.memory), ("fsize", self.fileSize)].compactMap { name, value in
            value.map { "--\(name)=\($0):\($0)" }
        }
        return options.isEmpty ? [] : ["prlimit"] + options + ["--"]
    }
}
