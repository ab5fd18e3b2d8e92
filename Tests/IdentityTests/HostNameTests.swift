import Testing

@testable import Identity

@Suite struct HostNameTests {
    @Test(arguments: [
        ("a", true), ("k8s-worker-01", true), ("a.b.c", true), ("0", true), ("", false), ("-a", false), ("a-", false),
        ("a..b", false),
        (".a", false), ("a.", false), ("A", false), ("a_b", false), ("a b", false), ("a/b", false), ("é", false),
        (String(repeating: "a", count: 63), true), (String(repeating: "a", count: 64), false),
    ])
    func hostNames(name: String, expected: Bool) {
        #expect(HostName.isValid(name) == expected)
    }

    @Test func hostNamesAreAtMost253Bytes() {
        let label = String(repeating: "a", count: 62) + "."
        #expect(HostName.isValid(String(repeating: label, count: 4) + "a"))
        #expect(!HostName.isValid(String(repeating: label, count: 4) + "aa"))
    }
}
