import NIOHTTP2

/// The HTTP/2 windows of Go, which programs around Kubernetes have. HTTP/2's own default of 64 KiB would make each list wait for
/// a round trip every 64 KiB: what was slow then would be the rehearsal's client, not the tunnel.
enum FlowControl {
    /// What client-go may be sent ahead: 4 MiB a stream, 1 GiB a connection (golang.org/x/net/http2, `Transport`).
    static let client = Self.configuration(stream: 4 << 20, connection: 1 << 30)
    /// What kube-apiserver may be sent ahead: 256 KiB a stream, 250 times that a connection (k8s.io/apiserver, `SecureServingInfo`).
    static let server = Self.configuration(stream: 256 << 10, connection: 250 * (256 << 10))

    /// - Parameters: bytes that may be under way.
    private static func configuration(stream: Int, connection: Int) -> NIOHTTP2Handler.Configuration {
        var configuration = NIOHTTP2Handler.Configuration()
        configuration.connection.initialSettings.append(HTTP2Setting(parameter: .initialWindowSize, value: stream))
        configuration.connection.targetWindowSize = connection
        // Answers that are given up still come for a while. Of more than 32 such streams NIO forgets the first, takes their bytes for an
        // error of the connection, and reads no more of it: one slow moment would silence a program for good.
        configuration.connection.maximumRecentlyResetStreams = 10_000
        configuration.stream.targetWindowSize = stream
        return configuration
    }
}
