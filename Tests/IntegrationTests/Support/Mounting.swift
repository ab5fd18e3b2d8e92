import TestKit
import Testing

/// Whether this process may mount file systems, in a namespace of its own.
enum Mounting {
    static let isPermitted = (try? Command.run(["unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", "/mnt"])) != nil
}

extension Trait where Self == ConditionTrait {
    /// Skips the test, and counts it as skipped, where mounting is not permitted.
    static var needsMounting: Self { .enabled(if: Mounting.isPermitted, "mounting is not permitted here") }
}
