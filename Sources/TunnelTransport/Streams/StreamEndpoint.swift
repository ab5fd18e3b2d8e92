import NIOCore

/// What lies between a `StreamSocket` and whatever its bytes are for.
enum StreamEndpoint {
    /// Only the kernel's socket.
    case socket
    /// One end of a `StreamPair`; the mark is how the two ends tell each other of a reset.
    case pair(ResetMark)
    /// A handler that encrypts, with its place in the pipeline.
    case tls(ChannelHandlerContext)

    init(mark: ResetMark?) { self = mark.map { .pair($0) } ?? .socket }

    var mark: ResetMark? { if case .pair(let mark) = self { mark } else { nil } }

    /// Whether the file descriptor carries the stream's own bytes. Only then may they be written to it bypassing the pipeline,
    /// and only then can another process take the connection over.
    var isPlain: Bool { if case .tls = self { false } else { true } }

    /// Closes the connection so that the other end cannot mistake that for the end of the data.
    func reset(_ context: ChannelHandlerContext) {
        switch self {
        case .socket: context.close(promise: nil)
        case .pair(let mark):
            mark.raise()
            context.close(promise: nil)
        // From beneath the TLS handler, which would send close_notify.
        case .tls(let tls): tls.close(promise: nil)
        }
    }
}
