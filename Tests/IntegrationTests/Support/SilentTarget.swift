import TestKit

#if canImport(Glibc)
import Glibc
#endif

/// A listener on 127.0.0.1 with a full accept queue. The kernel drops further SYNs, so it looks like an unresponsive host.
final class SilentTarget: Sendable {
    let port: Int
    private let descriptors: [Int32]

    /// - Parameter port: a port that nothing listens on.
    init(port: Int) throws {
        let listener = try Self.makeSocket()
        var descriptors = [listener]
        var on: Int32 = 1
        setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, socklen_t(MemoryLayout<Int32>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        let length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isListening = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(listener, $0, length) == 0 && listen(listener, 0) == 0 }
        }
        guard isListening else { throw TestError("expected to listen on \(port): \(String(cString: strerror(errno)))") }
        // Linux queues backlog + 1 connections; further ones stall in the TCP handshake.
        for _ in 0..<3 {
            let filler = try Self.makeSocket()
            descriptors.append(filler)
            withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { _ = connect(filler, $0, length) }
            }
        }
        self.port = port
        self.descriptors = descriptors
    }

    deinit { for descriptor in self.descriptors { close(descriptor) } }

    /// Empties the accept queue, so that retransmitted SYNs get through.
    func takeSome() {
        while true {
            let connection = accept(self.descriptors[0], nil, nil)
            guard connection >= 0 else { return }
            close(connection)
        }
    }

    private static func makeSocket() throws -> Int32 {
        let kind = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let descriptor = socket(AF_INET, kind, 0)
        guard descriptor >= 0 else { throw TestError("expected a socket: \(String(cString: strerror(errno)))") }
        return descriptor
    }
}
