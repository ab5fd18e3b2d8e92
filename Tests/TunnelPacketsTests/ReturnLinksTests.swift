import NIOCore
import Testing
import TunnelPackets
import TunnelWire

/// The worker has the address 1, and listens at the port 53. The Node 2 has no link of its own.
@Suite struct ReturnLinksTests {
    private let servers = [Recorder(), Recorder(), Recorder()]
    private let worker = WorkerSwitch(device: Recorder(), overlayPorts: [8_472])

    init() {
        self.worker.address = 1
        self.worker.nonWorkers = [2]
        self.worker.carriers = self.servers.map { ($0, []) }
    }

    private func datagram(
        from source: NodeAddress, to destination: NodeAddress, ports: (UInt16, UInt16), id: UInt16 = 0, fragment: UInt16 = 0
    ) throws -> Packet {
        var ip = IPv4Header(.udp, from: source, to: destination, totalLength: IPv4Header.length + UDPHeader.length)
        ip.identification = id
        ip.flagsAndFragmentOffset = fragment
        var payload = ByteBuffer(repeating: 0, count: OffloadHeader.length + ip.totalLength)
        payload.withUnsafeMutableReadableBytes {
            ip.write(to: $0, at: OffloadHeader.length)
            UDPHeader(from: ports.0, to: ports.1, totalLength: UDPHeader.length)
                .write(to: $0, at: OffloadHeader.length + IPv4Header.length)
        }
        return try #require(Packet(payload))
    }

    private func call(from port: UInt16, to called: UInt16 = 53, through server: Int) throws {
        self.worker.receive([try self.datagram(from: 2, to: 1, ports: (port, called))], through: self.servers[server])
    }

    private func hear(through server: Int) { self.worker.receive([packet(from: 2, to: 1)], through: self.servers[server]) }

    private func answer(to port: UInt16) throws -> Packet { try self.datagram(from: 1, to: 2, ports: (53, port)) }

    /// The second fragment's data begins with what would be other ports.
    private func fragments(to port: UInt16, id: UInt16) throws -> [Packet] {
        [
            try self.datagram(from: 1, to: 2, ports: (53, port), id: id, fragment: 0x2000),
            try self.datagram(from: 1, to: 2, ports: (53, 1_000), id: id, fragment: 1),
        ]
    }

    /// Returns the index of the server that has got it.
    private func send(_ packet: Packet) -> Int? {
        for server in self.servers { server.runs = [] }
        self.worker.send([packet])
        return self.servers.firstIndex { !$0.runs.isEmpty }
    }

    @Test func eachAnswerTakesTheLinkOfItsCall() throws {
        for server in 0..<3 { try self.call(from: 1_000 + UInt16(server), through: server) }
        let answers = try (1_000...1_002).map(self.answer)
        self.worker.send([answers[0], answers[0], answers[1], answers[2]])
        #expect(self.servers.map(\.runs) == [[[answers[0], answers[0]]], [[answers[1]]], [[answers[2]]]])
        #expect(self.servers.map(\.flushes) == [0, 0, 1])
    }

    @Test func aCallThatMovesTakesItsAnswersAlong() throws {
        for server in 0..<3 {
            try self.call(from: 1_000, through: server)
            #expect(self.send(try self.answer(to: 1_000)) == server)
        }
    }

    @Test func otherPacketsTakeTheLinkOnWhichTheNodeWasLastHeard() throws {
        for server in 0..<3 {
            try self.call(from: 1_001, to: 8_472, through: (server + 1) % 3)
            self.hear(through: server)
            #expect(self.send(packet()) == server)
            #expect(self.send(try self.answer(to: 1_001)) == server)
            #expect(self.send(try self.datagram(from: 1, to: 2, ports: (8_472, 1_001))) == server)
        }
    }

    @Test func fragmentsFollowTheirFirst() throws {
        for server in 0..<3 { try self.call(from: 1_000 + UInt16(server), through: server) }
        let answers = try (0..<3).map { try self.fragments(to: 1_000 + $0, id: $0) }
        self.worker.send(answers.map { $0[0] } + answers.map { $0[1] })
        #expect(self.servers.map { Array($0.runs.joined()) } == answers)
        let usual = self.send(packet())
        for id: UInt16 in 0..<3 { #expect(try self.fragments(to: 2_000, id: id).map(self.send) == [usual, usual]) }
    }

    @Test func aSilentLinkIsNotTaken() throws {
        try self.call(from: 1_000, through: 0)
        self.servers[0].fitness = .silent
        #expect([1, 2].contains(self.send(try self.answer(to: 1_000))))
    }

    @Test func onlyTheLatestCallsAreKept() throws {
        for port: UInt16 in 10_000..<30_000 { try self.call(from: port, through: 1) }
        self.hear(through: 0)
        #expect(self.send(try self.answer(to: 10_000)) == 0)
        #expect(self.send(try self.answer(to: 22_000)) == 1)
    }

    @Test func aCallIsKeptWhileItIsAnswered() throws {
        try self.call(from: 1_000, through: 1)
        self.hear(through: 0)
        for id: UInt16 in 0..<20_000 { self.worker.send(try self.fragments(to: 1_000, id: id)) }
        #expect(self.servers.map(\.runs.isEmpty) == [true, false, true])
    }
}
