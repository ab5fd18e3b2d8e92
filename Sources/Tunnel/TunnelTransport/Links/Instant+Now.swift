import NIOCore
import Support

extension Instant {
    /// On the monotonic clock of the event loops.
    package static var now: Instant { Instant(nanoseconds: Int64(clamping: NIODeadline.now().uptimeNanoseconds)) }
}
