import AdminModel
import Foundation
import Glibc
import Logging
import NIOCore
import Support
import Synchronization
import Systemd
import TunnelTransport
import TunnelWire

/// The handoff received from the previous process.
package struct IncomingHandoff: Sendable {
    package enum Carrier: String, Sendable {
        /// Inherited across execve(2).
        case exec
        /// Kept in systemd's file descriptor store.
        case store
    }

    package let carrier: Carrier
    package let header: HandoffHeader
    package let sockets: SocketPool
    package let outcome = HandoffOutcome()
    private let file: HandoffFile

    /// The environment variable that holds the file's descriptor number.
    static let variable = "GOTUNNEL_HANDOFF"
    /// Names in systemd's file descriptor store. Short, because `LISTEN_FDNAMES` repeats them for each descriptor.
    static let fileName = "h"
    static let connectionName = "s"
    static let listenerName = "l"

    /// Opens a handoff and verifies all of it, so that corruption is found before any record is used.
    init(_ carrier: Carrier, _ file: HandoffFile, _ sockets: SocketPool, program: String, known: Set<HandoffKind>) throws {
        self.carrier = carrier
        self.file = file
        self.sockets = sockets
        var input = try Self.input(file, known)
        guard let first = try input.next(), first.kind == .header else {
            throw WireError(.unexpected, "the handoff does not begin with its header")
        }
        self.header = try first.document(HandoffHeader.self)
        guard self.header.program == program else {
            throw WireError(.unexpected, "the handoff was written by \(PrintableText.clean(self.header.program, limit: 40))")
        }
        try input.check()
    }

    /// Reads from the beginning; the header comes first.
    package func input(_ known: Set<HandoffKind>) throws -> HandoffInput { try Self.input(self.file, known) }

    private static func input(_ file: HandoffFile, _ known: Set<HandoffKind>) throws -> HandoffInput {
        try file.rewind()
        return HandoffInput(known: known.union([.header])) { try file.read() }
    }

    /// Called after thawing: closes the file, resets the sockets that were not claimed, and logs the result.
    func finish(_ logger: Logger) {
        self.file.close()
        let left = self.sockets.closeRest()
        // Streams that the previous process dropped are missing here too. Do not count them twice.
        let lost = max(self.header.lost, self.outcome.lost)
        let carried = max(0, self.header.carried + self.header.lost - lost)
        let pause = Duration.nanoseconds(max(0, BootTime.nanoseconds - self.header.frozenAt))
        logger.notice(
            "took over from the previous process",
            metadata: .event(.handoffDone).merging([
                "carrier": "\(self.carrier.rawValue)", "streams": "\(carried)", "reset": "\(lost)",
                "sockets_left": "\(left)", "pause_seconds": "\(pause.inSeconds)",
            ]) { $1 })
        self.outcome.set(
            HandoffStatus(
                carrier: self.carrier.rawValue, carried: carried, lost: lost, pauseSeconds: pause.inSeconds, at: .now()))
    }
}

/// The result of a handoff, for status.
package final class HandoffOutcome: Sendable {
    private let state = Mutex<(lost: Int, status: HandoffStatus?)>((0, nil))

    init() {}

    /// Nil until the handoff is complete.
    package var status: HandoffStatus? { self.state.withLock { $0.status } }
    var lost: Int { self.state.withLock { $0.lost } }

    /// Counts streams that could not be thawed.
    package func lose(_ count: Int) { self.state.withLock { $0.lost += count } }
    func set(_ status: HandoffStatus) { self.state.withLock { $0.status = status } }
}

/// CLOCK_BOOTTIME, which is comparable between processes.
package enum BootTime {
    package static var nanoseconds: Int64 {
        var now = timespec()
        clock_gettime(CLOCK_BOOTTIME, &now)
        return Int64(now.tv_sec) * 1_000_000_000 + Int64(now.tv_nsec)
    }
}

/// What a process inherits at startup: the service manager's environment, listening sockets and a handoff.
package struct InheritedState: Sendable {
    package let manager: ServiceEnvironment
    package let sockets: InheritedSockets
    package let handoff: IncomingHandoff?
    /// Why a handoff was rejected. Its connections have been reset.
    package let problem: String?

    /// Call once, before any other file descriptor is opened.
    ///
    /// - Parameters:
    ///   - program: the program whose handoff is expected.
    ///   - known: the record kinds that it may contain.
    package static func receive(program: String, known: Set<HandoffKind>) throws(SystemdError) -> InheritedState {
        // After an exec in place the descriptors come from the old program, and systemd's variables are stale.
        if getenv(IncomingHandoff.variable) != nil {
            for name in ["LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"] { unsetenv(name) }
        }
        let manager = try ServiceEnvironment.receive()
        let kept = [IncomingHandoff.fileName, IncomingHandoff.connectionName, IncomingHandoff.listenerName]
        let stored = manager.descriptors.all.filter { kept.contains($0.name) }
        let sockets = InheritedSockets(ListenDescriptors(manager.descriptors.all.filter { !kept.contains($0.name) }))
        var found: (carrier: IncomingHandoff.Carrier, file: HandoffFile, pool: SocketPool)?
        if let file = Self.inheritedFile() {
            found = (.exec, file, SocketPool(OpenDescriptors.inherited(besides: file.descriptor)))
        } else if let file = stored.last(where: { $0.name == IncomingHandoff.fileName }) {
            let others = stored.filter { $0.name != IncomingHandoff.fileName }.map(\.descriptor)
            found = (.store, HandoffFile(descriptor: file.descriptor), SocketPool(others))
        }
        if !stored.isEmpty { Self.emptyStore(manager) }
        guard let found else {
            let lost = SocketPool(stored.map(\.descriptor)).closeRest()
            let problem = "the service manager kept \(lost) sockets but not the handoff file that describes them"
            return InheritedState(manager: manager, sockets: sockets, handoff: nil, problem: lost == 0 ? nil : problem)
        }
        do {
            let handoff = try IncomingHandoff(found.carrier, found.file, found.pool, program: program, known: known)
            for listener in handoff.header.listeners {
                guard let socket = found.pool.take(listener.cookie) else { continue }
                sockets.add(SocketRole(rawValue: listener.role), .init(descriptor: socket, isActivated: listener.isActivated))
            }
            return InheritedState(manager: manager, sockets: sockets, handoff: handoff, problem: nil)
        } catch {
            found.file.close()
            let lost = found.pool.closeRest()
            return InheritedState(
                manager: manager, sockets: sockets, handoff: nil, problem: "\(error); \(lost) sockets were closed")
        }
    }

    /// Logs a rejected handoff.
    func logStartup(_ logger: Logger) {
        guard let problem else { return }
        logger.error(
            "cannot use the previous process's handoff; its streams were reset",
            metadata: .event(.handoffFailed).with("reason", problem))
    }

    /// Removes our descriptors from systemd's store. No data may flow before that, or a later process could be given the same
    /// connections.
    private static func emptyStore(_ manager: ServiceEnvironment) {
        for name in [IncomingHandoff.fileName, IncomingHandoff.connectionName, IncomingHandoff.listenerName] {
            // This process has its own copies, so a failure is no reason to give the connections up.
            _ = try? manager.manager.remove(name: name, timeout: .seconds(2))
        }
    }

    private static func inheritedFile() -> HandoffFile? {
        guard let value = getenv(IncomingHandoff.variable), let descriptor = CInt(String(cString: value)) else { return nil }
        unsetenv(IncomingHandoff.variable)
        guard fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 else { return nil }
        return HandoffFile(descriptor: descriptor)
    }
}

/// The descriptors of this process.
enum OpenDescriptors {
    /// Makes every open connection send RST when the process exits.
    static func resetAll() {
        for descriptor in Self.all where descriptor > 2 { ResetOnClose.set(true, descriptor) }
    }

    private static var all: [CInt] {
        // Without /proc, every likely number is tried.
        let listed = try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").compactMap { CInt($0) }
        return (listed ?? Array(3..<65_536)).sorted()
    }

    /// Marks all of them close-on-exec.
    static func closeOnExec() { _ = self.inherited(besides: -1) }

    /// The inherited descriptors above standard error. Marks them close-on-exec.
    static func inherited(besides known: CInt) -> [CInt] {
        Self.all.filter { descriptor in
            guard descriptor > 2, descriptor != known else { return false }
            let flags = fcntl(descriptor, F_GETFD)
            guard flags >= 0, flags & FD_CLOEXEC == 0 else { return false }
            return fcntl(descriptor, F_SETFD, flags | FD_CLOEXEC) == 0
        }
    }
}
