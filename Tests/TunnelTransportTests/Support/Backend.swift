import Foundation
import Synchronization

/// A program behind the tunnel: listens on a free port and runs `serve` on a thread for each connection.
final class Backend: Sendable {
    let port: Int
    private let listener: RawSocket

    /// - Parameter bed: keeps the backend alive for its own lifetime.
    convenience init(keptBy bed: TunnelBed, _ serve: @escaping @Sendable (RawSocket) throws -> Void) throws {
        try self.init(serve)
        bed.keep(self)
    }

    init(_ serve: @escaping @Sendable (RawSocket) throws -> Void) throws {
        let listener = try RawSocket.listen()
        self.listener = listener
        self.port = listener.port
        let thread = Thread {
            while true {
                do {
                    let socket = try listener.accept()
                    let worker = Thread {
                        // Errors show up at the other end.
                        try? serve(socket)
                        socket.close()
                    }
                    worker.stackSize = 512 << 10
                    worker.start()
                } catch let error as SocketError where error.code == EAGAIN {
                    continue
                } catch {
                    return listener.close()
                }
            }
        }
        thread.start()
    }

    deinit { self.stop() }

    func stop() { self.listener.stopListening() }

    /// Echoes its input, and answers FIN with FIN.
    static func echo(keptBy bed: TunnelBed) throws -> Backend {
        try Backend(keptBy: bed) { socket in
            while true {
                let bytes = try socket.receive()
                if bytes.isEmpty { break }
                try socket.send(bytes)
            }
            socket.finish()
            // Closing with unread data would send RST, so wait until the other end closes or the read times out.
            _ = socket.drain()
        }
    }

    /// Sends `count` bytes of the pattern, then FIN.
    static func source(_ pattern: Pattern, count: Int, keptBy bed: TunnelBed) throws -> Backend {
        try Backend(keptBy: bed) { socket in
            try socket.send(pattern, count: count)
            socket.finish()
            _ = socket.drain()
        }
    }

    /// Verifies its input against the pattern, adds the result to `log`, and answers with FIN.
    static func sink(_ pattern: Pattern, _ log: Log<Received>, keptBy bed: TunnelBed) throws -> Backend {
        try Backend(keptBy: bed) { socket in
            log.add(socket.receive(pattern))
            socket.finish()
        }
    }
}
