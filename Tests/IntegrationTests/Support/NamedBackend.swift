import NIOCore
import NIOPosix
import Synchronization
import TestKit

/// An echo server on 127.0.0.1 that first sends its number, one digit.
final class NamedBackend: Sendable {
    let number: Int
    let port: Int
    private let server: Mutex<TestServer?>

    private init(_ number: Int, _ server: TestServer) {
        self.number = number
        self.port = server.port
        self.server = Mutex(server)
    }

    static func start(_ number: Int) async throws -> NamedBackend {
        NamedBackend(number, try await TestServer.start { EchoHandler(prefix: "\(number)") })
    }

    /// Closes the listener. Open connections continue.
    func stop() async {
        let server = self.server.withLock { server in
            defer { server = nil }
            return server
        }
        await server?.stop()
    }

    /// Listens again, on the same port.
    func startAgain() async throws {
        let number = self.number
        let server = try await TestServer.start(port: self.port) { EchoHandler(prefix: "\(number)") }
        self.server.withLock { $0 = server }
    }

    /// Makes one round trip to whichever backend an address leads to, and returns its number.
    static func ask(host: String = "127.0.0.1", port: Int) async throws -> Int {
        let connection = try await ClientBootstrap(group: testLoops).connectTimeout(.seconds(10))
            .connect(host: host, port: port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        let channel = connection.channel
        let timeout = channel.eventLoop.scheduleTask(in: .seconds(20)) { channel.close(promise: nil) }
        defer { timeout.cancel() }
        let answer = try await connection.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: "?"))
            var answer = ""
            for try await bytes in inbound {
                answer += String(buffer: bytes)
                if answer.utf8.count >= 2 { break }
            }
            return answer
        }
        guard answer.count == 2, answer.hasSuffix("?"), let number = answer.first?.wholeNumberValue else {
            throw TestError("expected a number and ? from \(host):\(port), got \"\(answer)\"")
        }
        return number
    }
}
