import TunnelWire

extension SessionDriver {
    /// Resets the streams to `destination` whose local program has not responded for `timeout`, and returns their number.
    /// - Parameter isSuspect: called with the lease of a stream's socket; time counts only while it returns true.
    package func resetUnanswered(to destination: Destination, after timeout: Duration, isSuspect: (AnyObject?) -> Bool) -> Int {
        let now = self.environment.now
        let silent = self.locals.filter { _, stream in
            guard stream.destination == destination, let socket = stream.socket, !socket.isRelay else { return false }
            let isWaiting = socket.owesAnswer && isSuspect(socket.lease)
            return stream.silence.check(isWaiting: isWaiting, bytesRead: socket.bytesRead, now: now).map { $0 >= timeout }
                ?? false
        }
        if !silent.isEmpty { self.resetStreams(silent.keys.sorted(), .other) }
        return silent.count
    }
}
