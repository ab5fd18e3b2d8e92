import NIOCore

/// The kind of connection under a `StreamSocket`.
enum StreamEndpoint {
    /// A plain socket.
    case socket
    /// One end of a `StreamPair`; the mark signals a reset to the other end.
    case pair(ResetMark)
    /// A connection whose handlers wrap the stream's bytes, as TLS does, with the context at which it is closed abruptly.
    case pipeline(ChannelHandlerContext)

    init(mark: ResetMark?) { self = mark.map { .pair($0) } ?? .socket }

    var mark: ResetMark? { if case .pair(let mark) = self { mark } else { nil } }

    /// Whether the file descriptor carries the stream's own bytes. Only then may they be written to it bypassing the pipeline,
    /// and only then can another process take the connection over.
    var isPlain: Bool { if case .pipeline = self { false } else { true } }

    /// Closes the connection so that the other end cannot mistake it for EOF.
    func reset(_ context: ChannelHandlerContext) {
        switch self {
        case .socket: context.close(promise: nil)
        case .pair(let mark):
            mark.raise()
            context.close(promise: nil)
        // Close below a TLS handler, which would send close_notify.
        case .pipeline(let lower): lower.close(promise: nil)
        }
    }
}
