import NIOCore
import NIOHTTP1
import Support

/// One request to a stand-in apiserver, and the verification of its response. Bound to its event loop.
final class Exchange {
    private let path: ApiPath
    private let uploadBlocks: Int
    /// Nil if the response body is not a pattern.
    private var checker: PatternChecker?
    private var status = HTTPResponseStatus.ok
    private var errorText = ""
    private var deadline: Scheduled<Void>?
    private var onEnd: ((Exchange, _ failure: String?) -> Void)?
    /// Closes the connection or stream after a timeout.
    var abandon: (() -> Void)?
    /// The apiserver that responded.
    private(set) var apiserver: String?
    /// Set when the exchange ends.
    private(set) var mismatch: PatternMismatch?

    var hasEnded: Bool { self.onEnd == nil }

    init(
        _ path: ApiPath, uploadBlocks: Int = 0, due: NIODeadline, timeout: TimeAmount, loop: any EventLoop,
        onEnd: @escaping (Exchange, _ failure: String?) -> Void
    ) {
        self.path = path
        self.uploadBlocks = uploadBlocks
        self.onEnd = onEnd
        switch path {
        case .echo(let id), .list(let id, _): self.checker = PatternChecker(Pattern(named: id))
        case .ready, .watch, .upload, .objects: break
        }
        self.deadline = loop.assumeIsolated().scheduleTask(deadline: due + timeout) {
            // End first, so that the timeout is the reported reason and not the close.
            let abandon = self.abandon
            self.end("no response within \(timeout.inSeconds) s")
            abandon?()
        }
    }

    func end(_ failure: String?) {
        guard let onEnd else { return }
        self.onEnd = nil
        self.deadline?.cancel()
        self.abandon = nil
        self.mismatch = self.checker?.mismatch
        onEnd(self, self.mismatch?.description ?? failure)
    }

    func read(_ part: HTTPClientResponsePart) {
        switch part {
        case .head(let head):
            self.apiserver = head.headers.first(name: "x-apiserver").map { PrintableText.clean($0, limit: 63) }
            self.status = head.status
            if head.status != .ok { self.checker = nil }
        case .body(let bytes):
            self.checker?.read(bytes)
            if self.status != .ok, self.errorText.isEmpty { self.errorText = PrintableText.clean(String(buffer: bytes)) }
        case .end:
            self.checker?.expectEnd()
            self.end(self.status == .ok ? nil : "status \(self.status.code): \(self.errorText)")
        }
    }

    func writeRequest(to context: ChannelHandlerContext) {
        guard case .upload(let id) = self.path else { return context.sendGet(self.path.uri) }
        func write(_ part: HTTPClientRequestPart) { context.write(NIOAny(part), promise: nil) }
        let length = self.uploadBlocks * ApiPath.blockSize + Pattern.trailerSize
        let headers: HTTPHeaders = ["host": "apiserver", "content-length": "\(length)"]
        write(.head(HTTPRequestHead(version: .http1_1, method: .POST, uri: self.path.uri, headers: headers)))
        var writer = PatternWriter(Pattern(named: id))
        for _ in 0..<self.uploadBlocks { write(.body(.byteBuffer(writer.next(ApiPath.blockSize)))) }
        write(.body(.byteBuffer(writer.trailer)))
        write(.end(nil))
        context.flush()
    }
}
