import Testing
import TunnelSession
import TunnelWire

@testable import TunnelTransport

extension Transport {
    /// Sessions that end while a program is still reading their data.
    @Suite struct EndingTests {
        /// The whole response has reached the client's host, where the program reads slowly.
        @Test func aProgramGetsTheRestOfACompleteAnswer() async throws {
            try await TunnelBed.with { bed in
                let (answer, count) = (Pattern(seed: 31), 8 << 20)
                bed.service(
                    "answer",
                    try Backend(keptBy: bed) { socket in
                        _ = socket.drain()
                        try socket.send(answer, count: count)
                    })
                let client = try await bed.client()
                let port = try await client.forward(to: "answer").port
                let (program, beginning) = try await self.programThatLags(port, client, bed)
                for host in bed.hosts { try await host.eventLoop.run { host.value.endAll() } }
                try await eventually("the client's session is over") {
                    try await client.loop.run { client.driver?.isEnded ?? true }
                }
                let received = beginning + (try await onThread { try program.receive(exactly: count) })
                #expect(received.count == count)
                #expect(received.withUnsafeBytes { answer.difference($0, at: 0) } == nil)
                try await eventually("nothing is held any more") { bed.clientBudget.held == 0 }
            }
        }

        /// Returns a program that still has data to read after the server has sent everything, and what it has read. If the
        /// remainder happens to fit into the kernel's buffers, this retries with another program.
        private func programThatLags(
            _ port: Int, _ client: TestClient, _ bed: TunnelBed
        ) async throws -> (RawSocket, received: [UInt8]) {
            for _ in 0..<50 {
                let program = try await onThread { try RawSocket.connect(port: port, receiveBuffer: 8_192) }
                program.finish()
                let received = try await self.readUntilAllIsSent(program, by: bed)
                if try await client.snapshot()?.streams == 1 { return (program, received) }
                program.close()
            }
            throw Overdue(description: "no program that lags")
        }

        /// Reads just enough for the server to send everything.
        private func readUntilAllIsSent(_ program: RawSocket, by bed: TunnelBed) async throws -> [UInt8] {
            var received: [UInt8] = []
            while true {
                let sessions = try await bed.serverSnapshots()
                let held = sessions.reduce(0) { $0 + $1.heldBytes }
                let isBusy = sessions.contains { $0.streams > 0 }
                if !isBusy, held == 0, !received.isEmpty { return received }
                let isLast = !isBusy && held < 200_000
                // The last bytes may still be in flight.
                if isLast { try await Task.sleep(for: .milliseconds(50)) }
                received += try await onThread { try program.receive(atMost: isLast ? 4_096 : 65_536) }
            }
        }
    }
}
