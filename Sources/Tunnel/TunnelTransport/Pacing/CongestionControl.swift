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

    private static let state = NIOLockedValueBox(State())

    /// Sets the algorithm for new links.
    /// - Parameter setting: `auto`, `system`, or the name of an algorithm.
    package static func choose(_ setting: String) {
        self.state.withLockedValue { $0 = State(wanted: self.algorithm(for: setting), isAutomatic: setting == "auto") }
    }

    /// The algorithm that the kernel reports for the newest link, or that the first link would get.
    package static var inUse: String? {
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
    static func apply(to descriptor: CInt) {
        let name = self.set(self.state.withLockedValue { $0.wanted }, on: descriptor)
        self.state.withLockedValue { $0.newestLink = name ?? $0.newestLink }
    }

    /// Leaves a link alone if the operator has chosen its algorithm.
    static func change(to algorithm: AlgorithmChoice.Algorithm, on descriptor: CInt) {
        if self.state.withLockedValue({ $0.isAutomatic }) { _ = self.set(algorithm.rawValue, on: descriptor) }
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
