import Glibc
import NIOCore

/// Fields of `struct tcp_info` of <linux/tcp.h>. glibc's definition lacks the newer ones, so they are read by their offsets,
/// which never change.
struct TCPInfo {
    /// The time since data was last received, whether or not it was read.
    let quietTime: Duration
    /// Nil before Linux 4.6.
    let path: TCPSample?
    /// Retransmission timeouts since data was last acknowledged.
    let retransmits: Int
    /// Packets received after a gap; 0 before Linux 5.4.
    let receivedOutOfOrder: Int

    /// The most bytes that were read in one round trip.
    let receivedPerRoundTrip: Int
    /// The largest window that this end offers, in bytes.
    let receiveWindow: Int

    /// What `LinkMeter` needs besides `path`.
    struct Sending {
        let segments: Int
        /// Without those that the other end reported as duplicates.
        let retransmissions: Int
        /// The unit is bytes per second.
        let deliveryRate: Int
        /// The remaining sizes are in bytes.
        let unsent: Int
        let inFlight: Int
        /// Nil before Linux 5.4.
        let peerWindow: Int?
    }

    /// Nil before Linux 4.19.
    let sending: Sending?

    /// Byte offsets of the `tcpi_` fields with these names.
    private enum Offset {
        static let sndMSS = 16, sacked = 28, lastDataRecv = 52, rtt = 68, sndCwnd = 80, bytesAcked = 120, minRTT = 148
        static let retransmits = 2, rcvSsthresh = 64, rcvSpace = 96, rcvOoopack = 224, totalRetrans = 100, notsentBytes = 144
        static let dataSegsOut = 156, deliveryRate = 160, bytesSent = 200, bytesRetrans = 208, dsackDups = 216, sndWnd = 228,
            bytesReceived = 128, end = 232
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
        self.receiveWindow = bytes.count >= Offset.rcvSsthresh + 4 ? field(Offset.rcvSsthresh) : 0
        self.retransmits = Int(bytes[Offset.retransmits])
        self.receivedOutOfOrder = bytes.count >= Offset.rcvOoopack + 4 ? field(Offset.rcvOoopack) : 0
        func count(_ offset: Int) -> Int { Int(clamping: bytes.load(fromByteOffset: offset, as: UInt64.self)) }
        self.sending =
            bytes.count < Offset.dsackDups + 4
            ? nil
            : Sending(
                segments: field(Offset.dataSegsOut), retransmissions: field(Offset.totalRetrans) - field(Offset.dsackDups),
                deliveryRate: count(Offset.deliveryRate), unsent: field(Offset.notsentBytes),
                inFlight: count(Offset.bytesSent) - count(Offset.bytesRetrans) - count(Offset.bytesAcked),
                peerWindow: bytes.count >= Offset.sndWnd + 4 ? field(Offset.sndWnd) : nil)
        guard bytes.count >= Offset.minRTT + 4 else {
            self.path = nil
            return
        }
        self.path = TCPSample(
            roundTrip: .microseconds(field(Offset.rtt)), shortestRoundTrip: .microseconds(field(Offset.minRTT)),
            delivered: count(Offset.bytesAcked) + field(Offset.sacked) * field(Offset.sndMSS), segment: field(Offset.sndMSS),
            congestionWindow: field(Offset.sndCwnd) * field(Offset.sndMSS), received: count(Offset.bytesReceived),
            lost: self.sending?.retransmissions ?? field(Offset.totalRetrans))
    }
}
