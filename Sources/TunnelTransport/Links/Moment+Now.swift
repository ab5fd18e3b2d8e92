import NIOCore
import Timing

extension Moment {
    /// On the monotonic clock of the event loops.
    static var now: Moment { Moment(nanoseconds: Int64(clamping: NIODeadline.now().uptimeNanoseconds)) }
}
