import NIOCore
import NIOPosix
import Support
import TunnelSession

/// A health check that only opens a TCP connection.
package enum TCPProbe {
    /// Nil if `host:port` accepts a connection within `timeout`, otherwise the printable reason.
    package static func check(host: String, port: Int, timeout: Duration, group: any EventLoopGroup) async -> String? {
        do {
            let eventLoop = group.next()
            let channel = try await ClientBootstrap(group: eventLoop)
                .connectTimeout(.nanoseconds(timeout.wholeNanoseconds))
                .reach(host: host, port: port, on: eventLoop)
                .get()
            channel.close(promise: nil)
            return nil
        } catch {
            return ConnectFailure(error).reason
        }
    }
}
