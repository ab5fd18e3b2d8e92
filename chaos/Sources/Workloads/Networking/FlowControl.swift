import NIOHTTP2

/// The HTTP/2 flow-control windows of Kubernetes programs. With the protocol's default of 64 KiB, a list would wait for a round
/// trip every 64 KiB, and the workload would measure itself instead of the tunnel.
enum FlowControl {
    /// client-go: 4 MiB per stream, 1 GiB per connection (golang.org/x/net/http2, `Transport`).
    static let client = Self.configuration(stream: 4 << 20, connection: 1 << 30)
    /// kube-apiserver: 256 KiB per stream, 250 times that per connection (k8s.io/apiserver, `SecureServingInfo`).
    static let server = Self.configuration(stream: 256 << 10, connection: 250 * (256 << 10))

    private static func configuration(stream: Int, connection: Int) -> NIOHTTP2Handler.Configuration {
        var configuration = NIOHTTP2Handler.Configuration()
        configuration.connection.initialSettings.append(HTTP2Setting(parameter: .initialWindowSize, value: stream))
        configuration.connection.targetWindowSize = connection
        // Data of abandoned requests keeps arriving for a while. NIO remembers only 32 reset streams by default and treats data
        // for any other as a connection error, so one slow moment would kill the connection.
        configuration.connection.maximumRecentlyResetStreams = 10_000
        configuration.stream.targetWindowSize = stream
        return configuration
    }
}
