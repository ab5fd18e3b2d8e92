import Glibc
import NIOCore

/// The bytes in a socket's send queue that the kernel has not sent yet.
enum SendQueue {
    /// SIOCOUTQNSD of <linux/sockios.h>.
    private static let request = 0x894B

    /// Nil if the channel is closed or not TCP. Call on the channel's event loop.
    static func unsent(of channel: any Channel) -> Int? {
        guard let socket = channel.descriptor else { return nil }
        var count: CInt = 0
        return ioctl(socket, numericCast(Self.request), &count) == 0 ? Int(count) : nil
    }
}
