import Settings
import Testing

@Suite struct SharedSettingsHintTests {
    @Test(arguments: [
        ("kubernetes: {allow_ports: [2049/tcp]}", "a port counts for both TCP and UDP; write 2049"),
        ("kubernetes: {allow_ports: [\"5000:5010\"]}", "a range takes a hyphen; write 5000-5010"),
        ("kubernetes: {allow_ports: [2049 3260]}", "; write 2049, 3260 without quotes"),
        ("kubernetes: {allow_ports: [nfs]}", "; use numbers, such as 5432 or 9100-9199"),
        ("kubernetes: {lan_hosts: [{address: nas.lan}]}", "names are not resolved; use that host's IPv4 address"),
        ("kubernetes: {lan_hosts: [{address: 10.1.1.5/24}]}", "10.1.1.5 for that host, or \"10.1.1.0/24\" for its network"),
        ("kubernetes: {lan_hosts: [{address: \"10.1.1.5:2049\"}]}", "; write address: 10.1.1.5, and put 2049 into ports"),
        ("kubernetes: {lan_hosts: [{address: 10.1.1.256}]}", "; use a value such as 10.0.0.50"),
        (
            "kubernetes: {pod_ports: true}\nkubernetes: {allow_ports: [5432]}",
            "repeated later in its mapping; merge the two, or remove one"
        ),
        ("allow_ports: [5432]", "unknown key; write it under kubernetes:"),
    ])
    func aHintIsTheCorrectionOrWordedAsAnExample(text: String, ending: String) throws {
        let error = try #require(throws: SettingsError.self) { try SharedSettings(parsing: text, name: "settings") }
        #expect(error.lines.count == 1)
        #expect(error.lines[0].hasSuffix(ending))
    }

    @Test func aStoredTextMayBeginWithAByteOrderMark() throws {
        let text = "kubernetes: {pod_ports: true}\nclients: {}\n"
        #expect(try SharedSettings(parsing: "\u{feff}" + text, name: "settings").podPorts == true)
    }
}
