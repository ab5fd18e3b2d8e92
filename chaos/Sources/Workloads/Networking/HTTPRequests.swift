import NIOCore
import NIOHTTP1

extension ChannelHandlerContext {
    /// Writes a GET request to a pipeline that has an HTTP client codec.
    func sendGet(_ uri: String, headers: HTTPHeaders = ["host": "apiserver"]) {
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: uri, headers: headers)
        self.write(NIOAny(HTTPClientRequestPart.head(head)), promise: nil)
        self.writeAndFlush(NIOAny(HTTPClientRequestPart.end(nil)), promise: nil)
    }
}
