import Testing

@testable import Scenarios

@Suite("What a server costs")
struct ProcessCostTests {
    private static let ss = """
        ESTAB      0      0       127.0.0.1:17001 127.0.0.1:38414 users:(("gotunnel-server",pid=71,fd=27))
        \t bbr wscale:10,3 rto:204 bytes_sent:900 bytes_acked:900 bytes_received:100 segs_out:2
        CLOSE-WAIT 1      0       127.0.0.1:45015 127.0.0.1:35478 users:(("gotunnel-server",pid=71,fd=29))
        \t bbr bytes_sent:5000 bytes_received:5000
        ESTAB      0      0       127.0.0.1:17002 127.0.0.1:38415 users:(("gotunnel-server",pid=712,fd=27))
        \t bbr bytes_sent:7000 bytes_received:7000
        ESTAB      0      0       127.0.0.1:17003 127.0.0.1:38416 users:(("gotunnel-server",pid=71,fd=28)) bytes_sent:1 bytes_received:2
        """

    @Test("the bytes of a process's connections, and of nobody else's")
    func bytes() {
        let bytes = LinkBytes(ss: Self.ss, pid: 71)
        #expect(bytes.connections == 2 && bytes.sent == 901 && bytes.received == 102)
        #expect(LinkBytes(ss: Self.ss, pid: 7).connections == 0)
        #expect(LinkBytes(ss: "", pid: 71).connections == 0)
    }

    @Test("a metric is the sum of its series, and of no other's")
    func metrics() {
        let text = """
            # HELP gotunnel_registry_entries Clients
            # TYPE gotunnel_registry_entries gauge
            gotunnel_registry_entries 100004
            gotunnel_registry_entries_other 7
            gotunnel_cluster_members{state="alive"} 4
            gotunnel_cluster_members{state="dead"} 1
            """
        #expect(Exposed.value("gotunnel_registry_entries", in: text) == 100_004)
        #expect(Exposed.value("gotunnel_cluster_members", in: text) == 5)
        #expect(Exposed.value("gotunnel", in: text) == nil)
    }
}
