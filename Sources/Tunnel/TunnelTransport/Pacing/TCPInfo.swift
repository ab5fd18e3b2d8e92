import NIOCore

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#endif

/// Fields of `struct tcp_info` of <linux/tcp.h>. glibc's definition lacks the newer ones, so they are read by their offsets,
/// which never change.
struct TCPInfo {
    /// The time since data was last received, whether or not it was read.
    let quietTime: Duration
    /// Nil before Linux 4.6.
    let path: PathSample?
    /// Retransmission timeouts since data was last acknowledged.
    let retransmits: Int
    /// Packets received after a gap; 0 before Linux 5.4.
    let receivedOutOfOrder: Int

    /// The most bytes that were read in one round trip.
    let receivedPerRoundTrip: Int

    /// Byte offsets of the `tcpi_` fields with these names.
    private enum Offset {
        static let sndMSS = 16, sacked = 28, lastDataRecv = 52, rtt = 68, sndCwnd = 80, bytesAcked = 120, minRTT = 148
        static let retransmits = 2, rcvSpace = 96, rcvOoopack = 224, end = 228
    }

    /// Nil if the channel is closed or not TCP. Call on the channel's event loop.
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
        self.receivedPerRoundTrip = bytes.count >= Offset.rcvSpace + 4 ? field(Offset.rcvSpace) : 0
        self.retransmits = Int(bytes[Offset.retransmits])
        self.receivedOutOfOrder = bytes.count >= Offset.end ? field(Offset.rcvOoopack) : 0
        guard bytes.count >= Offset.minRTT + 4 else {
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
