/// Why the admin API cannot listen.
package struct AdminListenerError: Error, Sendable, Equatable, CustomStringConvertible {
    /// One line: what is wrong, where, and how to fix it.
    package let description: String
    /// From sysexits.h: 75 address in use, 69 system error, 78 invalid setting.
    package let exitCode: Int32
}
