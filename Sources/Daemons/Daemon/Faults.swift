import Glibc
import TunnelSession

/// Fault injection for tests, compiled out of release builds. `$GOTUNNEL_FAULT` is a comma-separated list of names.
package enum Faults {
    package enum Name: String, Sendable {
        /// The process dies after freezing, before it hands anything over.
        case crashInFreeze = "crash-in-freeze"
        /// The new process dies while thawing.
        case crashInThaw = "crash-in-thaw"
        /// One byte of the handoff file is corrupted.
        case damageHandoff = "damage-handoff"
        /// All connections are missing from the handoff.
        case loseSockets = "lose-all-sockets"
        /// The new program reports an incompatible handoff format.
        case otherFormat = "other-format"
        /// Opens are never hedged on a second session.
        case hedgingOff = "hedging-off"
        /// A resumed session skips a byte.
        case resumeOffByOne = "resume-off-by-one"
        /// A resumed session sends a byte twice.
        case resumeRepeats = "resume-repeats"
        /// One vote wins an election.
        case twoLeaders = "two-leaders"
        /// A silent link never times out.
        case heartbeatOff = "heartbeat-off"
        /// The watchdog is fed even when a component hangs.
        case watchdogAlwaysFed = "watchdog-always-fed"
        /// A worker on the node network relays its connections to the apiserver as streams.
        case apiserverRelayed = "apiserver-relayed"
        /// A client reports HTML as its version.
        case markupVersion = "markup-version"
    }

    package static func isOn(_ name: Name) -> Bool {
        #if FAULTS
        guard let value = getenv("GOTUNNEL_FAULT") else { return false }
        return String(cString: value).split(separator: ",").contains { $0 == name.rawValue }
        #else
        return false
        #endif
    }

    package static func crash(ifOn name: Name) {
        if Self.isOn(name) { kill(getpid(), SIGKILL) }
    }

    static func damage(_ file: HandoffFile) {
        guard Self.isOn(.damageHandoff) else { return }
        var byte: UInt8 = 0
        let middle = lseek(file.descriptor, 0, SEEK_END) / 2
        pread(file.descriptor, &byte, 1, middle)
        byte ^= 0x10
        pwrite(file.descriptor, &byte, 1, middle)
        lseek(file.descriptor, 0, SEEK_SET)
    }
}

extension Faults {
    /// Applies the enabled session faults.
    package static func apply(to configuration: inout SessionConfiguration) {
        #if FAULTS
        if Self.isOn(.heartbeatOff) { configuration.heartbeatTimeout = .seconds(86_400) }
        if Self.isOn(.resumeOffByOne) { configuration.resumeError = 1 }
        if Self.isOn(.resumeRepeats) { configuration.resumeError = -1 }
        #endif
    }
}
