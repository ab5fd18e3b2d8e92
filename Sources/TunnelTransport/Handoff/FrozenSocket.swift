import Glibc
import NIOCore

/// A stream's local connection between two processes: which socket it is, and what the first had not passed on yet.
package struct FrozenSocket: Sendable {
    /// Open in this process, and the caller's to close; close-on-exec.
    package var descriptor: CInt
    /// By which the next process knows it again, whatever its number is there (SO_COOKIE, socket(7)).
    package var cookie: UInt64
    /// Bytes for the local program that the kernel has not taken.
    package var unsent: ByteBuffer
    /// Bytes from the local program that no session has taken.
    package var unread: ByteBuffer
    /// Bytes that the kernel has taken and the session was not told of. Not handed over: the session is told.
    package var consumed = 0
    /// The local program has finished sending.
    package var sawEnd: Bool
    /// The local program was told that no more comes.
    package var isOutputClosed: Bool
    /// It is to be told so after the unsent bytes.
    package var finishWhenDrained: Bool
    package var bytesRead: UInt64
    package var bytesWritten: UInt64
    /// For one end of a relay inside this process: both have the same number, and nobody else. 0: none.
    package var pair: UInt64 = 0
    /// The other end of that relay is gone, and not in an orderly way.
    package var isPairReset = false
    /// Keeps the number of the pair from being given to another.
    var mark: ResetMark?

    /// The connection is not handed over after all.
    func reset() {
        var option = linger(l_onoff: 1, l_linger: 0)
        setsockopt(self.descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
        self.mark?.raise()
        close(self.descriptor)
    }
}
