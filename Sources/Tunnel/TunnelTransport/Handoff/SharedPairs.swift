import NIOConcurrencyHelpers

/// Reunites the two ends of each inherited relay by pair number, so that they share a `ResetMark` again. The ends may be on
/// different event loops.
package final class SharedPairs: Sendable {
    private let marks = NIOLockedValueBox<[UInt64: ResetMark]>([:])

    package init() {}

    func mark(of socket: FrozenSocket) -> ResetMark? {
        guard socket.pair != 0 else { return nil }
        return self.marks.withLockedValue { marks in
            let mark = marks[socket.pair] ?? ResetMark()
            if socket.isPairReset { mark.raise() }
            marks[socket.pair] = mark
            return mark
        }
    }

    /// Marks the relay ends of a lost session as reset, so that the other ends do not see a clean close.
    package func lose(_ driver: FrozenDriver) {
        for socket in driver.connections.compactMap(\.socket) { self.mark(of: socket)?.raise() }
    }
}
