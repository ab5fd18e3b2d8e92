import Timing
import TunnelWire

/// Finds out, by a look now and then, for how long the program at a stream's end has left something unanswered. Pure, and no clock
/// is read where the bytes pass.
struct SilenceWatch {
    private var first: (bytesRead: UInt64, at: Moment)?

    /// - Parameter isWaiting: it owes an answer, and that matters.
    mutating func look(isWaiting: Bool, bytesRead: UInt64, now: Moment) -> Duration? {
        if !isWaiting { self.first = nil } else if self.first?.bytesRead != bytesRead { self.first = (bytesRead, now) }
        return self.first.map { now - $0.at }
    }
}

extension SessionDriver {
    /// Resets the streams to a destination here whose program has left them unanswered for `timeout`. Returns how many.
    /// - Parameter isSuspect: told the lease of a stream's socket; the time counts only while it says yes.
    package func resetUnanswered(to destination: Destination, after timeout: Duration, isSuspect: (AnyObject?) -> Bool) -> Int {
        let now = self.environment.now
        let silent = self.locals.filter { _, stream in
            guard stream.destination == destination, let socket = stream.socket, !socket.isRelay else { return false }
            let isWaiting = socket.owesAnswer && isSuspect(socket.lease)
            return stream.silence.look(isWaiting: isWaiting, bytesRead: socket.bytesRead, now: now).map { $0 >= timeout } ?? false
        }
        if !silent.isEmpty { self.resetStreams(silent.keys.sorted(), .other) }
        return silent.count
    }
}
