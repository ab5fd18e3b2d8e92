import NIOCore
import Support

/// How one side saw a pattern stream end.
enum PatternEnding: Equatable {
    /// Both trailers were exchanged and every byte arrived.
    case finished
    case reset(String)
    /// A FIN without a trailer.
    case eof
    case corrupt(PatternMismatch)
}

/// Receives the events of a `PatternHandler`, on its event loop.
protocol PatternObserver: AnyObject {
    /// - Parameter peer: the acceptor's name for a dialer, the stream number for an acceptor.
    func patternOpened(by peer: String)
    /// Intact data arrived.
    func patternArrived()
    /// Called once, last.
    func patternEnded(_ ending: PatternEnding)
}

/// One side of a bidirectional pattern stream.
///
/// Each side starts with a header line: `stream HEX [CHUNK MICROSECONDS]` from the dialer, where the optional part sets the
/// acceptor's pace, and `pattern NAME` from the acceptor. After the peer's header, each sends its pattern and verifies the
/// other's. To finish, one side sends its trailer and the other replies with its own. On a channel that allows half-closure,
/// a FIN must follow each trailer.
final class PatternHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Role {
        /// - Parameter peerPace: nil leaves the pace to the acceptor.
        case dialer(stream: UInt64, peerPace: PatternPace?)
        case acceptor(name: String)
    }

    private static let maxHeaderLength = 256
    /// An acceptor closes a connection that sends no header for this long.
    private static let headerTimeout = TimeAmount.seconds(30)
    /// How long data is collected after a mismatch, for the diagnosis.
    private static let diagnosisTime = TimeAmount.milliseconds(500)

    private let role: Role
    private let batcher: WriteBatcher
    private var pace: PatternPace
    /// Released at the end, which breaks the reference cycle.
    private var observer: (any PatternObserver)?
    private var context: ChannelHandlerContext?
    private var header: [UInt8] = []
    private var checker: PatternChecker?
    private var writer: PatternWriter?
    /// The header timeout, then the next write, then the end of a diagnosis.
    private var timer: Scheduled<Void>?
    private var usesHalfClose = false
    private var isInputClosed = false
    private var isOutputClosed = false
    private var isFinishing = false
    private var hasEnded = false

    init(role: Role, pace: PatternPace, batcher: WriteBatcher, observer: any PatternObserver) {
        self.role = role
        self.batcher = batcher
        self.pace = pace
        self.observer = observer
    }

    var bytesSent: UInt64 { self.writer?.offset ?? 0 }
    var bytesVerified: UInt64 { self.checker?.offset ?? 0 }
    private var isSending: Bool { !self.isFinishing && !self.hasEnded && self.checker?.hasFailed == false }

    /// Sends the trailer and waits for the peer's.
    func finish() {
        guard let context, let writer, self.isSending else { return }
        self.isFinishing = true
        self.timer?.cancel()
        // Closing the output discards pending writes, so wait for this one.
        context.writeAndFlush(self.wrapOutboundOut(writer.trailer)).assumeIsolated().whenSuccess { self.closeOutput() }
    }

    /// Resets the connection without notifying the observer.
    func abandon() {
        self.hasEnded = true
        self.observer = nil
        self.timer?.cancel()
        self.context?.channel.reset()
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) { if context.channel.isActive { self.sendHeader(context) } }

    func channelActive(context: ChannelHandlerContext) {
        self.sendHeader(context)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = self.unwrapInboundIn(data)
        if self.checker == nil, !self.hasEnded { self.readHeader(&bytes) }
        guard bytes.readableBytes > 0, !self.hasEnded, let hadFailed = self.checker?.hasFailed else { return }
        self.checker?.read(bytes)
        guard let checker else { return }
        if !checker.hasFailed {
            self.observer?.patternArrived()
            if checker.hasEnded, !self.usesHalfClose { self.closeInput() }
        } else if !checker.wantsMoreEvidence {
            self.end(.eof)
        } else if !hadFailed {
            self.setTimer(Self.diagnosisTime) { self.end(.eof) }
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event else { return context.fireUserInboundEventTriggered(event) }
        self.closeInput()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.end(.reset(FailureText.of(error))) }

    func channelInactive(context: ChannelHandlerContext) {
        // Once the output is closed, this is NIO's only notice of the peer's FIN.
        if self.isOutputClosed { self.closeInput() }
        self.end(.reset(self.usesHalfClose ? "connection reset" : FailureText.closedEarly))
        self.context = nil
        context.fireChannelInactive()
    }

    // MARK: Headers

    private func sendHeader(_ context: ChannelHandlerContext) {
        guard self.context == nil else { return }
        // Abandoned while connecting.
        guard !self.hasEnded else { return context.channel.reset() }
        self.context = context
        self.usesHalfClose = (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) ?? false
        let line: String
        switch self.role {
        case .dialer(let stream, let pace): line = "stream \(String(stream, radix: 16))\(pace.map { " \($0.words)" } ?? "")\n"
        case .acceptor(let name):
            line = "pattern \(name)\n"
            self.setTimer(Self.headerTimeout) { self.end(.reset("the peer sent no header")) }
        }
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: line)), promise: nil)
    }

    private func readHeader(_ bytes: inout ByteBuffer) {
        while let byte = bytes.readInteger(as: UInt8.self) {
            if byte == UInt8(ascii: "\n") { return self.open(String(decoding: self.header, as: UTF8.self)) }
            self.header.append(byte)
            guard self.header.count < Self.maxHeaderLength else { return self.end(.reset("the peer's header is too long")) }
        }
    }

    private func open(_ header: String) {
        let words = header.split(separator: " ")
        let invalid = PatternEnding.reset("the peer does not speak this protocol: \(PrintableText.clean(header, limit: 80))")
        guard words.count >= 2 else { return self.end(invalid) }
        switch self.role {
        case .dialer(let stream, _):
            guard words[0] == "pattern" else { return self.end(invalid) }
            self.start(stream, sending: .up, reading: .down)
        case .acceptor:
            guard words[0] == "stream", let stream = UInt64(words[1], radix: 16),
                let pace = words.count > 2 ? PatternPace(words: words.dropFirst(2)) : self.pace
            else { return self.end(invalid) }
            self.pace = pace
            self.start(stream, sending: .down, reading: .up)
        }
        self.observer?.patternOpened(by: PrintableText.clean(String(words[1])))
    }

    // MARK: Sending

    private func start(_ stream: UInt64, sending: Pattern.Direction, reading: Pattern.Direction) {
        let pattern = Pattern(stream: stream, direction: sending)
        self.checker = PatternChecker(Pattern(stream: stream, direction: reading))
        self.writer = PatternWriter(pattern)
        // A pseudo-random phase keeps streams that open together from writing together.
        self.scheduleWrite(in: .nanoseconds(Int64(pattern.word(.max) % UInt64(max(self.pace.interval.nanoseconds, 1)))))
    }

    private func scheduleWrite(in delay: TimeAmount) { self.setTimer(delay) { self.batcher.enqueue(self.write) } }

    private func write() {
        guard let context, self.isSending else { return }
        // Under backpressure the write is dropped rather than queued, which bounds memory.
        if context.channel.isWritable, let chunk = self.writer?.next(self.pace.chunk) {
            context.writeAndFlush(self.wrapOutboundOut(chunk), promise: nil)
        }
        if self.isSending { self.scheduleWrite(in: self.pace.interval) }
    }

    private func setTimer(_ delay: TimeAmount, _ action: @escaping () -> Void) {
        self.timer?.cancel()
        self.timer = self.context?.eventLoop.assumeIsolated().scheduleTask(in: delay, action)
    }

    // MARK: Ending

    private func closeInput() {
        self.isInputClosed = true
        guard self.checker?.hasEnded == true else { return self.end(.eof) }
        if self.isOutputClosed { self.end(.finished) } else { self.finish() }
    }

    private func closeOutput() {
        guard let context, !self.hasEnded else { return }
        guard !self.isInputClosed else { return self.end(.finished) }
        self.isOutputClosed = true
        if self.usesHalfClose { context.close(mode: .output, promise: nil) }
    }

    /// A mismatch takes precedence over `ending`.
    private func end(_ ending: PatternEnding) {
        guard !self.hasEnded else { return }
        self.hasEnded = true
        self.timer?.cancel()
        let (observer, mismatch) = (self.observer, self.checker?.mismatch)
        self.observer = nil
        if mismatch == nil { self.context?.close(promise: nil) } else { self.context?.channel.reset() }
        observer?.patternEnded(mismatch.map(PatternEnding.corrupt) ?? ending)
    }
}
