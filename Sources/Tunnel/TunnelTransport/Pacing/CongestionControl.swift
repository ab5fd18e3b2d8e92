import Glibc
import NIOConcurrencyHelpers

/// The TCP congestion control of this process's links. All streams of a session share one connection, so with a loss-based
/// algorithm they together get only the throughput of one flow. BBR does not treat loss as congestion, so `auto` begins with it.
package enum CongestionControl {
    private struct State {
        /// Nil: the kernel's default.
        var wanted: String?
        var isAutomatic: Bool = false
        var newestLink: String?
    }

    /// A link's change to CUBIC. It counts in `linksOnCubic` for as long as it exists.
    final class Cubic {
        init() { CongestionControl.changedLinks.withLockedValue { $0 += 1 } }

        deinit { CongestionControl.changedLinks.withLockedValue { $0 -= 1 } }
    }

    private static let state = NIOLockedValueBox(State())
    private static let changedLinks = NIOLockedValueBox<Int>(0)

    /// Sets the algorithm for new links.
    /// - Parameter setting: `auto`, `system`, or the name of an algorithm.
    package static func choose(_ setting: String) {
        self.state.withLockedValue { $0 = State(wanted: self.algorithm(for: setting), isAutomatic: setting == "auto") }
    }

    /// How many links have changed from BBR to CUBIC for now.
    package static var linksOnCubic: Int { self.changedLinks.withLockedValue { $0 } }

    /// CUBIC while a link has changed to it. Otherwise what the kernel reported for the newest link, or would give the first.
    package static var inUse: String? {
        guard self.linksOnCubic == 0 else { return AlgorithmChoice.Algorithm.cubic.rawValue }
        let state = self.state.withLockedValue { $0 }
        return state.newestLink ?? self.probe(state.wanted)
    }

    /// Why links do not get the algorithm that `setting` asks for, and how to fix it; nil if they do.
    package static func problem(with setting: String) -> String? {
        guard let wanted = self.algorithm(for: setting), let found = self.probe(wanted), found != wanted else { return nil }
        return "links use \(found), because the kernel does not offer \(wanted) to this process; run modprobe tcp_\(wanted), "
            + "and see net.ipv4.tcp_allowed_congestion_control"
    }

    /// Tried for each link, so a module that is loaded later takes effect without a restart.
    /// Returns whether the link may change its algorithm later, which it may not if the operator has chosen it.
    static func apply(to descriptor: CInt) -> Bool {
        let state: State = self.state.withLockedValue { $0 }
        let name: String? = self.set(state.wanted, on: descriptor)
        self.state.withLockedValue { $0.newestLink = name ?? $0.newestLink }
        return state.isAutomatic && name == state.wanted
    }

    /// Returns false if the kernel refuses.
    @discardableResult
    static func change(to algorithm: AlgorithmChoice.Algorithm, on descriptor: CInt) -> Bool {
        self.set(algorithm.rawValue, on: descriptor) == algorithm.rawValue
    }

    /// For a link with CUBIC. No socket option does this, but BBR lifts the slow start threshold when it begins (`bbr_init`), and
    /// CUBIC keeps that and the window. If a kernel does otherwise, the link only catches up more slowly.
    static func restartSlowStart(on descriptor: CInt) {
        self.change(to: .bbr, on: descriptor)
        self.change(to: .cubic, on: descriptor)
    }

    private static func algorithm(for setting: String) -> String? {
        setting == "system" ? nil : setting == "auto" ? "bbr" : setting
    }

    private static func probe(_ wanted: String?) -> String? {
        let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return self.set(wanted, on: descriptor)
    }

    /// Returns the algorithm in effect afterwards, which is the default if the kernel refuses.
    private static func set(_ wanted: String?, on descriptor: CInt) -> String? {
        if let wanted { setsockopt(descriptor, CInt(IPPROTO_TCP), TCP_CONGESTION, wanted, socklen_t(wanted.utf8.count)) }
        // TCP_CA_NAME_MAX of the kernel.
        var name = [UInt8](repeating: 0, count: 16)
        var length = socklen_t(name.count)
        guard getsockopt(descriptor, CInt(IPPROTO_TCP), TCP_CONGESTION, &name, &length) == 0 else { return nil }
        return String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)
    }
}
