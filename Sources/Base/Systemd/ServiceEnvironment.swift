/// What systemd passes to a service through its environment. Read once, at the start of `main`.
///
/// `WATCHDOG_*` and `LISTEN_*` are unset, so that no other process mistakes them for its own. `NOTIFY_SOCKET` stays, because
/// libsystemd reads it at each call and changing the environment is not thread-safe. A child process must therefore be given an
/// explicit environment, never this one. In any case the default `NotifyAccess=main` ignores notifications from other processes.
package struct ServiceEnvironment: Sendable {
    package let manager: ServiceManager
    /// `nil` if the watchdog is disabled.
    package let watchdog: WatchdogInterval?
    package let descriptors: ListenDescriptors
    package let credentials: CredentialsDirectory?

    /// Call once, before other threads start. The variables are unset even if this throws.
    package static func receive() throws(SystemdError) -> ServiceEnvironment {
        let watchdog: Result<WatchdogInterval?, SystemdError> = Result { () throws(SystemdError) in try .receive() }
        let descriptors = try ListenDescriptors.receive()
        return ServiceEnvironment(
            manager: ServiceManager(), watchdog: try watchdog.get(), descriptors: descriptors, credentials: .current)
    }

    /// The additional `NAME=value` variables for a program that replaces this one by exec. It keeps the PID, so the watchdog
    /// still applies to it.
    ///
    /// - Parameter processID: of this process.
    package func variablesForSuccessor(processID: Int32) -> [String] {
        guard let watchdog else { return [] }
        return ["WATCHDOG_USEC=\(watchdog.duration.wholeMicroseconds)", "WATCHDOG_PID=\(processID)"]
    }
}
