import NIOCore

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#endif

/// What the kernel knows of a connection, from `struct tcp_info` of <linux/tcp.h>. glibc's copy of it lacks the newer fields, so
/// they are read by their offsets, which never change.
struct TCPInfo {
    /// How long ago data came, read or not.
    let quietTime: Duration
    /// Nil where the kernel does not say it: before Linux 4.6.
    let path: PathSample?

    /// Where the `tcpi_` fields of these names are, in bytes.
    private enum Offset {
        static let sndMSS = 16, sacked = 28, lastDataRecv = 52, rtt = 68, sndCwnd = 80, bytesAcked = 120, minRTT = 148, end = 152
    }

    /// Nil for what is no TCP connection, or is closed. To be called on the channel's event loop.
    static func of(_ channel: any Channel) -> TCPInfo? {
        guard let socket = channel.descriptor else { return nil }
        return withUnsafeTemporaryAllocation(byteCount: Offset.end, alignment: 8) { bytes -> TCPInfo? in
            var size = socklen_t(Offset.end)
            guard getsockopt(socket, CInt(IPPROTO_TCP), TCP_INFO, bytes.baseAddress, &size) == 0 else { return nil }
            return TCPInfo(UnsafeRawBufferPointer(rebasing: bytes.prefix(Int(size))))
        }
    }

    private init?(_ bytes: UnsafeRawBufferPointer) {
        func field(_ offset: Int) -> Int { Int(bytes.load(fromByteOffset: offset, as: UInt32.self)) }
        guard bytes.count >= Offset.lastDataRecv + 4 else { return nil }
        self.quietTime = .milliseconds(field(Offset.lastDataRecv))
        guard bytes.count >= Offset.end else {
            self.path = nil
            return
        }
        let acknowledged = Int(clamping: bytes.load(fromByteOffset: Offset.bytesAcked, as: UInt64.self))
        self.path = PathSample(
            roundTrip: .microseconds(field(Offset.rtt)), shortestRoundTrip: .microseconds(field(Offset.minRTT)),
            delivered: acknowledged + field(Offset.sacked) * field(Offset.sndMSS), segment: field(Offset.sndMSS),
            congestionWindow: field(Offset.sndCwnd) * field(Offset.sndMSS))
    }
}
