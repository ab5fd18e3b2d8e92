/// Why the admin API cannot listen.
package struct AdminListenerError: Error, Sendable, Equatable, CustomStringConvertible {
    /// One line: what is wrong, where, how to mend it.
    package let description: String
    /// The exit code for it, as in sysexits.h: 75 another process is there, 69 the system refuses, 78 the setting cannot work.
    package let exitCode: Int32
}
