import CMemory
import Glibc
import NIOCore

/// The anonymous memory file (memfd_create(2)) that carries state to the next process. It disappears with its last
/// descriptor.
package struct HandoffFile: Sendable {
    package let descriptor: CInt

    private static let chunkSize = 1 << 20

    /// Wraps a file that another process wrote.
    package init(descriptor: CInt) { self.descriptor = descriptor }

    /// Creates an empty file, close-on-exec.
    package static func make() throws -> HandoffFile {
        let descriptor = memfd_create("gotunnel-handoff", 1)
        guard descriptor >= 0 else { throw SystemCallFailure("memfd_create", errno) }
        return HandoffFile(descriptor: descriptor)
    }

    package func write(_ bytes: ByteBuffer) throws {
        var rest = bytes
        while rest.readableBytes > 0 {
            let count = rest.withUnsafeReadableBytes { Glibc.write(self.descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw SystemCallFailure("writing the handoff", errno) }
            rest.moveReaderIndex(forwardBy: count)
        }
    }

    package func rewind() throws {
        guard lseek(self.descriptor, 0, SEEK_SET) == 0 else { throw SystemCallFailure("lseek", errno) }
    }

    /// The next chunk; nil at end of file.
    package func read() throws -> ByteBuffer? {
        var buffer = ByteBufferAllocator().buffer(capacity: Self.chunkSize)
        let count = buffer.withUnsafeMutableWritableBytes { Glibc.read(self.descriptor, $0.baseAddress, Self.chunkSize) }
        guard count >= 0 else { throw SystemCallFailure("reading the handoff", errno) }
        buffer.moveWriterIndex(forwardBy: count)
        return count == 0 ? nil : buffer
    }

    package func close() { Glibc.close(self.descriptor) }
}

package struct SystemCallFailure: Error, CustomStringConvertible {
    package let description: String

    package init(_ what: String, _ code: CInt) {
        self.description = "\(what): \(String(cString: strerror(code)))"
    }
}
