import Glibc
import NIOCore

/// Writes to a socket in one non-blocking system call, bypassing its channel.
enum DirectWrite {
    /// The maximum number of buffers per call.
    static let maximumPieces = 32

    /// Returns the number of bytes written, or 0 if the call failed.
    static func send(_ pieces: ArraySlice<ByteBuffer>, to descriptor: CInt) -> Int {
        withUnsafeTemporaryAllocation(of: iovec.self, capacity: self.maximumPieces) { vectors in
            self.send(pieces.prefix(self.maximumPieces), behind: 0, vectors, to: descriptor)
        }
    }

    /// Recursive, because a buffer's pointer is valid only inside its `withUnsafeReadableBytes` closure.
    private static func send(
        _ pieces: ArraySlice<ByteBuffer>, behind count: Int, _ vectors: UnsafeMutableBufferPointer<iovec>, to descriptor: CInt
    ) -> Int {
        guard let first = pieces.first else {
            var message = msghdr()
            message.msg_iov = vectors.baseAddress
            message.msg_iovlen = count
            return max(0, sendmsg(descriptor, &message, CInt(MSG_DONTWAIT | MSG_NOSIGNAL)))
        }
        return first.withUnsafeReadableBytes { bytes in
            vectors[count] = iovec(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count)
            return self.send(pieces.dropFirst(), behind: count + 1, vectors, to: descriptor)
        }
    }
}
