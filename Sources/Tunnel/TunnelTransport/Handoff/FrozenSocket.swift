import Glibc
import NIOCore

/// A stream's local connection during a handoff: the socket, and the bytes the old process had not forwarded yet.
package struct FrozenSocket: Sendable {
    /// Open in this process and close-on-exec. The caller must close it.
    package var descriptor: CInt
    /// Identifies the socket in the next process, where its descriptor number may differ (SO_COOKIE, socket(7)).
    package var cookie: UInt64
    /// Bytes for the local program that are not written to the socket yet.
    package var unsent: ByteBuffer
    /// Bytes from the local program that are not passed to a session yet.
    package var unread: ByteBuffer
    /// Bytes written to the socket but not yet reported to the session. Reported during the freeze, so not part of the handoff.
    package var consumed = 0
    /// The local program has finished sending.
    package var sawEnd: Bool
    /// FIN was sent to the local program.
    package var isOutputClosed: Bool
    /// Send FIN after the unsent bytes.
    package var finishWhenDrained: Bool
    package var bytesRead: UInt64
    package var bytesWritten: UInt64
    /// A number shared only by the two ends of an in-process relay; 0 for other sockets.
    package var pair: UInt64 = 0
    /// The other end of that relay was reset.
    package var isPairReset = false
    /// Retained because `pair` is its address, which must not be reused for another pair.
    var mark: ResetMark?

    /// Resets a connection that will not be handed over after all.
    func reset() {
        var option = linger(l_onoff: 1, l_linger: 0)
        setsockopt(self.descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
        self.mark?.raise()
        close(self.descriptor)
    }
}
