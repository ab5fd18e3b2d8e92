import Addresses

package enum LogLevel: String, Sendable, CaseIterable {
    case trace, debug, info, notice, warning, error, critical
}

/// `auto` is the journal under systemd, otherwise text.
package enum LogFormat: String, Sendable, CaseIterable {
    case auto, text, json, journal
}

/// `log_level`, `log_format`.
package struct LogSettings: Sendable, Equatable {
    package var level = LogLevel.info
    package var format = LogFormat.auto

    package init() {}
}

/// Where the admin API listens.
package struct AdminSettings: Sendable, Equatable {
    /// The path of the Unix socket, at most 107 bytes.
    package var socket: String
    /// The TCP address of the read-only part; off when nil.
    package var address: HostPort?
    /// What `address` asks for; nothing when nil.
    package var password: SecretSource?

    package init(socket: String, address: HostPort? = nil) {
        self.socket = socket
        self.address = address
    }
}

/// How long a session stays resumable after losing its link.
package struct ResumeWindow: Sendable, Equatable {
    /// While another link of the client is up.
    package var withOtherLinks = Duration.seconds(5)
    /// While none is.
    package var alone = Duration.seconds(30)

    package init() {}

    /// How long a client waits for a link.
    ///
    /// - Parameters:
    ///   - hasOthers: whether it has another link.
    ///   - isRestarting: the server is handing the session to a new process, and will be back.
    package func length(hasOthers: Bool, isRestarting: Bool) -> Duration {
        isRestarting ? max(self.withOtherLinks, self.alone) : hasOthers ? self.withOtherLinks : self.alone
    }
}
