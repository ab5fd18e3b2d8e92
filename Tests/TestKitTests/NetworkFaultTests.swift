import Foundation
import Testing

@testable import TestKit

extension KernelFaults {
    /// Real packets between real namespaces. Datagrams are numbered and echoed, so that every loss is detected.
    @Suite("Network faults", .enabled(if: isRoot, "needs root"))
    struct NetworkFaultTests {
        /// Echoes every datagram on port 7.
        private static let echo = [
            "perl", "-MIO::Socket::INET", "-e",
            """
            $| = 1; my $s = IO::Socket::INET->new(Proto => 'udp', LocalPort => 7) or die $!; print "ready\\n";
            while (1) { my $from = $s->recv(my $text, 2000); $s->send($text, 0, $from) if defined $from }
            """,
        ]

        /// Sends the given number of datagrams, 0.5 ms apart. Prints how many replies arrived by 0.5 s after the last one, and
        /// the shortest round trip in milliseconds.
        private static let probe = """
            use IO::Socket::INET; use IO::Select; use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC sleep);
            my ($to, $count) = @ARGV; my $s = IO::Socket::INET->new(Proto => 'udp', PeerAddr => "$to:7") or die $!;
            my $in = IO::Select->new($s); my ($got, $best) = (0, 9999); my %sent;
            sub take { my $wait = shift; while ($in->can_read($wait)) { $wait = 0 if $wait < 0.1; my $text;
              defined $s->recv($text, 2000) or next; my $took = 1000 * (clock_gettime(CLOCK_MONOTONIC) - $sent{$text});
              $got++; $best = $took if $took < $best; last if $got >= $count } }
            for my $n (1..$count) { $sent{$n} = clock_gettime(CLOCK_MONOTONIC); $s->send($n); take(0.0005) }
            take(0.5) if $got < $count; printf "%d %.3f\\n", $got, $best;
            """

        private struct Answers {
            var count: Int
            var fastest: Double
        }

        private func ask(_ network: Network, from one: Int, to other: Int, _ count: Int = 20) throws -> Answers {
            let command = ["perl", "-e", Self.probe, network.hosts[other].address, "\(count)"]
            let words = try Command.run(network.hosts[one].command(command)).split(whereSeparator: \.isWhitespace)
            return Answers(count: try #require(Int(words[0])), fastest: try #require(Double(words[1])))
        }

        /// Three hosts, each with an echo server.
        private func withNetwork(_ roundTrip: Duration = .zero, _ body: (Network) async throws -> Void) async throws {
            let network = try Network(TestHost.allocate(3, .namespaces), roundTrip: roundTrip)
            defer { network.remove() }
            try await withFolder { folder in
                var echoes: [ChildProcess] = []
                for (index, host) in network.hosts.enumerated() {
                    echoes.append(try ChildProcess.start(Self.echo, name: "echo", log: "\(folder)/\(index)", on: host))
                }
                try await eventually("the echo servers") {
                    network.hosts.indices.allSatisfy { readFile("\(folder)/\($0)") == "ready\n" }
                }
                // The first packets wait for ARP.
                for one in network.hosts.indices {
                    for other in network.hosts.indices where one != other { _ = try self.ask(network, from: one, to: other) }
                }
                let result: Result<Void, any Error>
                do { result = .success(try await body(network)) } catch { result = .failure(error) }
                for echo in echoes { await echo.stop() }
                try result.get()
            }
            network.remove()
            for host in network.hosts { #expect(!FileManager.default.fileExists(atPath: "/run/netns/\(host.namespace ?? "")")) }
        }

        @Test("a confined host exchanges no datagram, also after a fault has ended, and the others still do")
        func confinement() async throws {
            try await withNetwork { network in
                try network.confine([2], toPort: 17_000)
                try network.end(network.begin(.cut(0, 1)))
                #expect(try self.ask(network, from: 2, to: 0).count == 0)
                #expect(try self.ask(network, from: 0, to: 2).count == 0)
                #expect(try self.ask(network, from: 0, to: 1).count == 20)
            }
        }

        @Test("cuts are independent: each drops its own packets, and ending one leaves the others")
        func cuts() async throws {
            try await withNetwork { network in
                #expect(try self.ask(network, from: 0, to: 1).count == 20)
                let one = try network.begin(.cut(0, 1))
                let same = try network.begin(.cut(1, 0))
                let other = try network.begin(.cutOneWay(2, 0))
                #expect(network.faults == [.cut(0, 1), .cut(1, 0), .cutOneWay(2, 0)])
                #expect(try self.ask(network, from: 0, to: 1).count == 0)
                #expect(try self.ask(network, from: 0, to: 2).count == 0, "its answers are dropped")
                #expect(try self.ask(network, from: 1, to: 2).count == 20)
                try network.end(one)
                #expect(try self.ask(network, from: 0, to: 1).count == 0, "it is cut twice")
                try network.end(same)
                try network.end(same)
                #expect(try self.ask(network, from: 0, to: 1).count == 20)
                #expect(try self.ask(network, from: 0, to: 2).count == 0)
                try network.end(other)
                #expect(try self.ask(network, from: 0, to: 2).count == 20)
                let alone = try network.begin(.isolate(0))
                #expect(try self.ask(network, from: 0, to: 1).count == 0 && self.ask(network, from: 2, to: 0).count == 0)
                #expect(try self.ask(network, from: 1, to: 2).count == 20)
                try network.end(alone)
                try network.begin(.cutOneWay(1, 0))
                #expect(network.faults == [.cutOneWay(1, 0)])
                try network.heal()
                #expect(try self.ask(network, from: 0, to: 1).count == 20 && network.faults.isEmpty)
                #expect(throws: TestError.self) { try network.begin(.cut(0, 3)) }
            }
        }

        @Test("packet loss affects only packets to the host, and two losses combine")
        func loss() async throws {
            try await withNetwork { network in
                let half = try network.begin(.loss(1, 0.5))
                // The chance of falling outside this range is 1 in 10^15.
                let count = try self.ask(network, from: 0, to: 1, 400).count
                #expect((120...280).contains(count), "\(count)")
                #expect(try self.ask(network, from: 0, to: 2).count == 20)
                let all = try network.begin(.loss(1, 1))
                #expect(try self.ask(network, from: 0, to: 1).count == 0)
                let before = try self.received(network, 0)
                #expect(try self.ask(network, from: 1, to: 0).count == 0)
                #expect(
                    try self.received(network, 0) - before >= 20 * 43, "what it sends itself arrives; only the answers are lost")
                try network.end(all)
                #expect(try self.ask(network, from: 0, to: 1, 100).count > 0)
                try network.end(half)
                #expect(try self.ask(network, from: 0, to: 1, 100).count == 100)
            }
        }

        @Test("a host's packets are delayed by the active faults plus the network's delay, until the faults end")
        func delays() async throws {
            try await withNetwork { network in
                let one = try network.begin(.delay(0, .milliseconds(30)))
                #expect(try self.ask(network, from: 0, to: 1).fastest >= 30)
                #expect(try self.ask(network, from: 1, to: 0).fastest >= 30, "its answers are late")
                let other = try network.begin(.delay(0, .milliseconds(20)))
                #expect(try self.ask(network, from: 0, to: 1).fastest >= 50)
                let cut = try network.begin(.cutOneWay(0, 1))
                #expect(try self.ask(network, from: 0, to: 1).count == 0, "a delayed cable can be cut as well")
                try network.end(cut)
                try network.end(one)
                #expect(try self.ask(network, from: 0, to: 1).fastest >= 20)
                try network.end(other)
                // Takes the minimum, because a busy machine may delay some packets but not all.
                try await eventually("packets in time") { try self.ask(network, from: 0, to: 1).fastest < 20 }
                #expect(try self.ask(network, from: 0, to: 1).count == 20)
            }
            try await withNetwork(.milliseconds(40)) { network in
                #expect(try self.ask(network, from: 0, to: 1).fastest >= 40)
                let more = try network.begin(.delay(1, .milliseconds(10)))
                #expect(try self.ask(network, from: 2, to: 1).fastest >= 50)
                try network.end(more)
                try await eventually("packets as late as before") { try self.ask(network, from: 2, to: 1).fastest < 50 }
            }
        }

        @Test("a host's packets are limited to the lowest active rate, until no limit is left")
        func rates() async throws {
            try await withNetwork { network in
                let fast = try network.begin(.rate(0, 100_000))
                let slow = try network.begin(.rate(0, 1_000))
                let name = try #require(network.hosts[0].namespace)
                func limit() throws -> String { try Command.run(["tc", "-n", name, "qdisc", "show", "dev", "eth0", "root"]) }
                #expect(try limit().contains("rate 8Kbit"))
                try network.end(slow)
                #expect(try limit().contains("rate 800Kbit"))
                let script = """
                    use IO::Socket::INET; my $s = IO::Socket::INET->new(Proto => 'udp', PeerAddr => "$ARGV[0]:9") or die $!;
                    $s->send('x' x 1000) for 1..300;
                    """
                let (before, start) = (try self.received(network, 2), monotonicSeconds())
                _ = try Command.run(network.hosts[0].command(["perl", "-e", script, network.hosts[2].address]))
                let received = try self.received(network, 2) - before
                // At most the bucket size plus what the rate allows in the elapsed time.
                let most = 131_072 + 100_000 * (monotonicSeconds() - start)
                #expect(received > 50_000 && Double(received) < most * 1.1, "\(received) of \(most)")
                try network.end(fast)
                #expect(!(try limit().contains("tbf")))
                let middle = try self.received(network, 2)
                _ = try Command.run(network.hosts[0].command(["perl", "-e", script, network.hosts[2].address]))
                try await eventually("all of it") { try self.received(network, 2) - middle >= 300_000 }
            }
        }

        private func received(_ network: Network, _ host: Int) throws -> Int {
            let command = network.hosts[host].command(["cat", "/sys/class/net/eth0/statistics/rx_bytes"])
            return Int(try Command.run(command).trimmingCharacters(in: .whitespacesAndNewlines)) ?? 0
        }

        @Test("an established connection is cut silently, and continues when the cut ends")
        func connection() async throws {
            try await withNetwork { network in
                let server = """
                    use IO::Socket::INET; $| = 1; my $l = IO::Socket::INET->new(LocalPort => 8, Listen => 5, ReuseAddr => 1) or die $!;
                    print "ready\\n"; my $c = $l->accept; while (sysread $c, my $x, 1) { print $x } print "closed\\n";
                    """
                let client = """
                    use IO::Socket::INET; $| = 1; my $s = IO::Socket::INET->new("$ARGV[0]:8") or die $!;
                    $SIG{USR1} = sub { $n++; syswrite $s, $n; print $n }; print "ready\\n"; sleep 60 while 1
                    """
                try await withProgram(["perl", "-e", server], on: network.hosts[1]) { _, heard in
                    try await eventually("a listener") { readFile(heard) == "ready\n" }
                    try await withProgram(["perl", "-e", client, network.hosts[1].address], on: network.hosts[0]) {
                        process, said in
                        try await eventually("a connection") { readFile(said) == "ready\n" }
                        process.signal(SIGUSR1)
                        try await eventually("the first byte") { readFile(heard) == "ready\n1" }
                        let cut = try network.begin(.cut(0, 1))
                        process.signal(SIGUSR1)
                        try await eventually("the second byte to be sent") { readFile(said) == "ready\n12" }
                        try await Task.sleep(for: .milliseconds(500))
                        #expect(readFile(heard) == "ready\n1" && process.isRunning)
                        try network.end(cut)
                        try await eventually("the second byte") { readFile(heard) == "ready\n12" }
                    }
                    try await eventually("the end of it") { readFile(heard) == "ready\n12closed\n" }
                }
            }
        }
    }
}
