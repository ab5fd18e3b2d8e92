import Foundation

#if canImport(Glibc)
import Glibc
#endif

/// Runs a program's clocks at another rate, like a bad oscillator or a busy hypervisor, through an LD_PRELOAD library that is
/// compiled on the spot. libfaketime 0.9.10 does not serve: under it timerfd timers with TFD_TIMER_ABSTIME never fire, and Swift's
/// tasks sleep on those.
///
/// Scaled from the program's start: the real-time, monotonic and boot-time clocks, timers, sleeps, and the timeouts of poll, epoll
/// and condition variables. Not scaled: CPU-time clocks, the kernel's own timing (TCP retransmissions, file times) and raw
/// futex(2) calls. The rate survives exec, but the clocks then restart from the real time.
package struct ClockRate: Sendable {
    /// Add this to the environment of the program.
    package let environment: [String: String]

    /// - Parameters:
    ///   - rate: at 1.1 the program sees 66 seconds in a minute.
    ///   - folder: where the library goes; it must be readable and not mounted `noexec`.
    /// - Throws: an unsupported `TestError` if there is no C compiler or the library cannot be loaded.
    package init(_ rate: Double, folder: String = LeftoverNotes.folder) throws {
        guard (0.001...1_000).contains(rate) else { throw TestError("a clock rate must be from 0.001 to 1000, not \(rate)") }
        let library = "\(folder)/clock.so"
        do {
            try Leftovers.makeFolder(folder)
            try Self.build(library)
            self.environment = ["LD_PRELOAD": library, "GOTUNNEL_CHAOS_CLOCK_RATE": "\(rate)"]
            let loaded = try Command.run(["env"] + self.environment.map { "\($0)=\($1)" }.sorted() + ["cat", "/proc/self/maps"])
            guard loaded.contains(library) else { throw TestError("\(library) cannot be loaded") }
        } catch let error as TestError {
            throw TestError("cannot change the clock rate: \(error)", isUnsupported: true)
        }
    }

    private static func build(_ library: String) throws {
        guard let compiler = ["cc", "clang", "gcc"].first(where: { (try? Command.run(["which", $0])) != nil }) else {
            throw TestError("no C compiler found: install one (apt install gcc)")
        }
        // Renamed into place, because another program may be loading the library.
        let temporary = "\(library).\(getpid())-\(UUID().uuidString)"
        defer { unlink(temporary) }
        try Command.run([compiler, "-x", "c", "-O1", "-shared", "-fPIC", "-o", temporary, "-"], input: ClockLibrary.source)
        guard rename(temporary, library) == 0 else { throw TestError("\(library): \(String(cString: strerror(errno)))") }
    }
}
