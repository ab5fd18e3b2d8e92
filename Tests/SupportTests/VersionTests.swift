import Support
import Testing

@Suite struct VersionTests {
    @Test(arguments: ["0.7.0", "gotunnel/0.7.0", "gotunnel/0.7.0 (0.7.0+12.g1a2b3c4)"])
    func anEarlierReleaseIsRefusedByName(software: String) {
        #expect(Version.refusal(of: "w1", running: software) == "w1 runs 0.7.0: install 0.8.0 there first")
    }

    @Test(arguments: ["0.8.0", "gotunnel/0.10.0", "gotunnel/1.0.0", Version.software, "", "0.7", "<img>", "0.99999999999.0"])
    func nothingElseIs(software: String) {
        #expect(Version.refusal(of: "w1", running: software) == nil)
    }
}
