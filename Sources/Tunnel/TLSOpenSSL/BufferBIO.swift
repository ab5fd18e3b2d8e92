import COpenSSL
import NIOCore

/// A BIO from which libssl reads the buffers that the channel received, and which writes into the buffer that the channel will
/// send. A memory BIO would cost another copy in each direction, and keep its largest size.
final class BufferBIO {
    /// Nil when all is consumed, so that the channel can reuse its receive buffer.
    private var input: ByteBuffer?
    var output = OutgoingBuffer()

    var inputBytes: Int { self.input?.readableBytes ?? 0 }

    func receive(_ bytes: ByteBuffer) {
        guard bytes.readableBytes > 0 else { return }
        if self.input == nil { self.input = bytes } else { self.input?.writeImmutableBuffer(bytes) }
    }

    /// A new `BIO` that refers to this object, which must outlive it.
    func makeBIO() -> OpaquePointer? {
        guard let method = Self.method, let bio = BIO_new(method) else { return nil }
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        return bio
    }

    private func read(into destination: UnsafeMutableRawPointer, upTo limit: Int) -> Int {
        let count = min(limit, self.inputBytes)
        self.input?.withUnsafeReadableBytes { bytes in
            if let start = bytes.baseAddress { destination.copyMemory(from: start, byteCount: count) }
        }
        if count == self.inputBytes { self.input = nil } else { self.input?.moveReaderIndex(forwardBy: count) }
        return count
    }

    private static func of(_ bio: OpaquePointer?) -> BufferBIO {
        Unmanaged<BufferBIO>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    /// Never changed or freed once it is made.
    nonisolated(unsafe) private static let method: OpaquePointer? = {
        guard let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "ByteBuffer") else { return nil }
        BIO_meth_set_read_ex(method) { bio, destination, limit, count in
            COpenSSL_BIO_clear_retry_flags(bio)
            let copied = destination.map { BufferBIO.of(bio).read(into: $0, upTo: limit) } ?? 0
            count?.pointee = copied
            if copied == 0 { COpenSSL_BIO_set_retry_read(bio) }
            return copied > 0 ? 1 : 0
        }
        // A write always succeeds: back pressure is the channel's writability.
        BIO_meth_set_write_ex(method) { bio, source, length, count in
            BufferBIO.of(bio).output.bytes.writeBytes(UnsafeRawBufferPointer(start: source, count: length))
            count?.pointee = length
            return 1
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()
}
