import Dispatch
import NIOCore
import Support
import Testing
import TunnelSession
import TunnelWire

@testable import TunnelTransport

extension OpenerBed {
    /// Runs `body` with a UDP listener whose flows lead to a target behind each server, and checks that nothing is left.
    fileprivate func withFlows(
        on host: String = "127.0.0.1", _ body: (_ port: Int, _ targets: [RawUDP]) async throws -> Void
    )
        async throws
    {
        let targets = try self.beds.map { _ in try RawUDP() }
        for (bed, target) in zip(self.beds, targets) { bed.targets.add(Self.service, Targets.Target(port: target.port)) }
        let listener = try await self.run { opener in
            let address = try SocketAddress(ipAddress: host, port: 0)
            return UncheckedBox(
                try DatagramListener(address, environment: self.environment.value) { flow, source, _ in
                    opener.open(Open(destination: .service(Self.service), source: source.shortText), for: flow) {
                        self.refusals.add($0)
                    }
                })
        }
        try await body(listener.value.localAddress?.port ?? 0, targets)
        try await self.loop.run { listener.value.close() }
        try await self.settled()
    }
}

extension Transport {
    @Suite struct FlowTests {
        /// The program's socket is connected, so it ignores a reply from any address but the one it asked.
        @Test(arguments: ["0.0.0.0", "::"]) func datagramsKeepTheirBoundariesAndRepliesTheirAddress(wildcard: String) async throws
        {
            try await OpenerBed.with(servers: 1) { site in
                try await site.withFlows(on: wildcard) { port, targets in
                    let program = try RawUDP(peer: SocketAddress(ipAddress: "127.0.0.2", port: port))
                    var random = SeededGenerator(seed: 1)
                    let datagrams = [0, 65_507, 1, 1_472, 0].map { random.bytes($0) }
                    for datagram in datagrams { try program.send(datagram) }
                    for datagram in datagrams {
                        let (bytes, source) = try await targets[0].receive()
                        #expect(bytes == datagram)
                        try targets[0].send(bytes.reversed(), to: source)
                        #expect(try await program.receive().bytes == datagram.reversed())
                    }
                    #expect(site.beds[0].asked == 1)
                }
            }
        }

        @Test func aFlowLeavesAServerThatDrains() async throws {
            try await OpenerBed.with { site in
                try await site.withFlows { port, targets in
                    let program = try RawUDP(peer: SocketAddress(ipAddress: "127.0.0.1", port: port))
                    try program.send([1])
                    try await targets[0].send([2], to: targets[0].receive().source)
                    _ = try await program.receive()
                    let host = site.beds[0].hosts[0]
                    try await host.eventLoop.run {
                        for session in host.value.sessions.values { session.driver.drain(deadline: .seconds(60), reason: "") }
                    }
                    try await eventually("the client knows") { try await site.paths[0].run { driver, _ in driver.isFailing } }
                    try program.send([3])
                    #expect(try await targets[1].receive().bytes == [3])
                    #expect(targets[0].poll() == nil)
                }
            }
        }

        /// Each task posts the next from another thread before it returns, so the loop never runs out of them.
        @Test func aFloodOfTasksDoesNotKeepALoopFromItsLinks() async throws {
            try await OpenerBed.with(servers: 1, starts: false) { site in
                let (mailbox, stops, stopped) = (LoopMailbox.of(site.loop), Log<Void>(), Log<Void>())
                @Sendable func next() {
                    guard stops.count == 0 else { return stopped.add(()) }
                    let posted = DispatchSemaphore(value: 0)
                    DispatchQueue.global().async {
                        mailbox.post(next)
                        posted.signal()
                    }
                    posted.wait()
                }
                mailbox.post(next)
                let started = await Task { try await site.paths[0].start() }.result
                stops.add(())
                try await eventually("the flood has ended") { stopped.count == 1 }
                try started.get()
            }
        }

        @Test func datagramsWaitForTheFirstSession() async throws {
            try await OpenerBed.with(servers: 1, starts: false) { site in
                try await site.withFlows { port, targets in
                    try RawUDP(peer: SocketAddress(ipAddress: "127.0.0.1", port: port)).send([1, 2])
                    try await eventually("the flow waits") { site.holds.count == 1 && site.budget.held > 0 }
                    try await site.paths[0].start()
                    #expect(try await targets[0].receive().bytes == [1, 2])
                }
            }
        }
    }
}
