import AdminModel
import Glibc
import NIOCore
import Support
import TunnelWire

/// Requests that block the calling thread. The HTTP client can neither receive a file descriptor nor serve shell completion,
/// which is synchronous.
extension AdminClient {
    private static let answerLimit = 4 << 20

    /// A TCP socket that leads to the exposure, for the caller to close.
    package func connect(_ request: ConnectionRequest) throws -> CInt { try self.descriptor(from: "connect", request) }

    /// A connection that a server has made to this worker, for the caller to close.
    package func takeDialledConnection(_ request: DialledConnectionRequest) throws -> CInt {
        try self.descriptor(from: "spare", request)
    }

    private func descriptor(from resource: String, _ request: some Encodable) throws -> CInt {
        guard let descriptor = try self.call("POST /v1/\(resource)", body: AdminJSON.encode(request)).descriptor else {
            throw AdminClientError(description: "no connection was received; are there file descriptors left?", exitCode: 69)
        }
        return descriptor
    }

    /// Nil on any failure.
    package func lookUp<Value: Decodable>(_ resource: String, filter: String = "", as type: Value.Type) -> Value? {
        try? Self.decode(self.call("GET /v1/\(resource)?filter=\(filter.percentEncoded)&limit=1000", body: []).body)
    }

    private func call(_ line: String, body: [UInt8]) throws -> (body: [UInt8], descriptor: CInt?) {
        try self.checkSocket()
        let connection = UnixSocket.make()
        guard connection >= 0 else { throw self.failure(errno) }
        defer { close(connection) }
        var limit = timeval(tv_sec: Int(self.timeout.components.seconds), tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(connection, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
        }
        let head = "\(line) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: \(body.count)\r\n\r\n"
        let request = Array(head.utf8) + body
        guard fcntl(connection, F_SETFL, 0) == 0, UnixSocket.withAddress(self.socket, { Glibc.connect(connection, $0, $1) }) == 0,
            Glibc.send(connection, request, request.count, CInt(MSG_NOSIGNAL)) == request.count
        else { throw self.failure(errno) }
        var descriptor: CInt?
        do {
            var answer = ByteBuffer()
            while answer.readableBytes < Self.answerLimit {
                guard let part = DescriptorPassing.receive(from: connection) else {
                    if errno == EINTR { continue }
                    throw self.failure(errno)
                }
                if part.bytes.isEmpty { break }
                answer.writeBytes(part.bytes)
                descriptor = descriptor ?? part.descriptor
            }
            return (try self.body(of: answer), descriptor)
        } catch {
            if let descriptor { close(descriptor) }
            throw error
        }
    }

    private func body(of answer: ByteBuffer) throws -> [UInt8] {
        var rest: ByteBuffer = answer
        var parser = HTTPHead.Parser()
        guard let head = try? parser.read(from: &rest), let status = HTTPHead.statusCode(in: head.startLine) else {
            throw self.failure(ECONNRESET)
        }
        if status == 100 { return try self.body(of: rest) }
        guard status == 200 else { throw Self.failure(status: status, body: Array(buffer: rest)) }
        return Array(buffer: rest)
    }

    private func failure(_ code: CInt) -> AdminClientError {
        let socket = PrintableText.clean(self.socket)
        return code == EAGAIN
            ? AdminClientError(description: "no response from \(socket) within \(self.timeout)", exitCode: 75)
            : AdminClientError(description: "\(socket): \(UnixSocket.text(code))", exitCode: 69)
    }
}
