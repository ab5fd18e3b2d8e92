import NIOCore
import NIOHTTP1

/// Serves the requests of one HTTP/1.1 connection or HTTP/2 stream.
final class ApiHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let server: ServerSide
    private let clock: EventClock
    private let http: String
    private var request: ApiPath?
    private var upload: PatternChecker?
    /// The response body in progress.
    private var body: (writer: PatternWriter, size: Int)?
    private var watch: Scheduled<Void>?

    init(_ server: ServerSide, clock: EventClock, http: String) {
        self.server = server
        self.clock = clock
        self.http = http
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            self.request = ApiPath(head.uri)
            if case .upload(let id)? = self.request {
                self.server.accept(id, .upload)
                self.upload = PatternChecker(Pattern(named: id))
            }
        case .body(let bytes): self.upload?.read(bytes)
        case .end: self.respond(context)
        }
    }

    private func respond(_ context: ChannelHandlerContext) {
        switch self.request {
        case .ready?: self.reply(.ok, "ok\n", context)
        case .echo(let id)?: self.replyWithPattern(id, size: ApiPath.echoSize, context)
        case .list(let id, let blocks)?: self.replyWithPattern(id, size: blocks * ApiPath.blockSize, context)
        case .watch(let from)?:
            self.writeHead(.ok, length: nil, context)
            context.flush()
            self.writeEvents(from: from + 1, context)
        case .upload(let id)?:
            self.upload?.expectEnd()
            defer { self.upload = nil }
            guard let mismatch = self.upload?.mismatch else { return self.reply(.ok, "ok\n", context) }
            self.server.recorder.record(.upload, self.http, mismatch.integrityError, id: id)
            self.reply(.unprocessableEntity, "\(mismatch)\n", context)
        case .objects(let resource, let watchSeconds)?:
            guard let cluster = self.server.cluster else { return self.reply(.notFound, "not found\n", context) }
            guard let watchSeconds else { return self.reply(.ok, cluster.list(resource), context) }
            self.replyWithoutEvents(for: .seconds(Int64(watchSeconds)), context)
        case nil: self.reply(.notFound, "not found\n", context)
        }
    }

    /// A server takes a watch that outlasts its timeout for a dead connection.
    private func replyWithoutEvents(for time: TimeAmount, _ context: ChannelHandlerContext) {
        self.writeHead(.ok, length: nil, context)
        context.flush()
        self.watch = context.eventLoop.assumeIsolated().scheduleTask(in: time) {
            context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: nil)
        }
    }

    private func writeHead(_ status: HTTPResponseStatus, length: Int?, _ context: ChannelHandlerContext) {
        var headers = HTTPHeaders([("x-apiserver", self.server.recorder.who), ("content-type", "application/octet-stream")])
        if let length { headers.add(name: "content-length", value: "\(length)") }
        context.write(
            self.wrapOutboundOut(.head(HTTPResponseHead(version: .http1_1, status: status, headers: headers))), promise: nil)
    }

    private func write(_ bytes: ByteBuffer, isLast: Bool = false, _ context: ChannelHandlerContext) {
        context.write(self.wrapOutboundOut(.body(.byteBuffer(bytes))), promise: nil)
        if isLast { context.write(self.wrapOutboundOut(.end(nil)), promise: nil) }
    }

    private func reply(_ status: HTTPResponseStatus, _ text: String, _ context: ChannelHandlerContext) {
        self.writeHead(status, length: text.utf8.count, context)
        self.write(ByteBuffer(string: text), isLast: true, context)
        context.flush()
    }

    private func replyWithPattern(_ id: String, size: Int, _ context: ChannelHandlerContext) {
        self.writeHead(.ok, length: size + Pattern.trailerSize, context)
        self.body = (PatternWriter(Pattern(named: id)), size)
        self.continueBody(context)
    }

    /// Writes until backpressure sets in. A write can re-enter this method, so `body` is updated first.
    private func continueBody(_ context: ChannelHandlerContext) {
        while var body = self.body, context.channel.isWritable {
            var chunk = body.writer.next(min(ApiPath.blockSize, body.size - Int(body.writer.offset)))
            let isLast = body.writer.offset == body.size
            if isLast { chunk.writeImmutableBuffer(body.writer.trailer) }
            self.body = isLast ? nil : body
            self.write(chunk, isLast: isLast, context)
            context.flush()
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.continueBody(context)
        context.fireChannelWritabilityChanged()
    }

    /// Writes the events that are due, as far as backpressure allows, and schedules the next.
    private func writeEvents(from first: UInt64, _ context: ChannelHandlerContext) {
        var (next, writer) = (first, PatternWriter(EventClock.pattern, from: EventClock.offset(of: first)))
        let latest = self.clock.latest(at: .now())
        while next <= latest, context.channel.isWritable {
            self.write(writer.next(EventClock.eventSize), context)
            context.flush()
            next += 1
        }
        guard context.channel.isActive else { return }
        let due = max(self.clock.due(next), .now() + .milliseconds(5))
        self.watch = context.eventLoop.assumeIsolated().scheduleTask(deadline: due) { self.writeEvents(from: next, context) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.watch?.cancel()
        self.body = nil
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.watch?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
