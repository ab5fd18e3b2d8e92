import Settings
import Testing

@Suite struct WebSocketHeadersTests {
    private static func file(_ headers: String) -> String {
        "client: {token: \(strongToken), server_addr: \"wss://a.example.org\", websocket_headers: \(headers)}"
    }

    @Test func aValueIsWrittenOrComesFromAVariableOrAFile() throws {
        let environment = configEnvironment(["KEY": "hunter2"], files: MemoryFiles(["/key": "Bearer hunter3\n"]))
        let settings = try client(Self.file("{A: one, B: \"${KEY}\", C: {file: /key}}"), in: environment)
        let values = try settings.websocketHeaders.resolved(in: environment).values
        #expect(values.mapValues { $0.reveal() } == ["A": "one", "B": "hunter2", "C": "Bearer hunter3"])
        #expect(!"\(String(reflecting: settings)) \(values)".contains("hunter"))
    }

    @Test(arguments: [
        ("{A: \"hunter2\\r\\nB: c\"}", "expected one line"), ("{Upgrade: hunter2}", "belongs to the WebSocket handshake"),
        ("{Sec-WebSocket-Key: hunter2}", "belongs to the WebSocket handshake"), ("{A: hunter2, a: hunter2}", "given twice"),
        ("{\"A:hunter2\": }", "a header's name"), ("\"A: hunter2\"", "expected a mapping"),
        ("{A: {file: /missing}}", "cannot read /missing"), ("{A: {}}", "it has no value"),
        ("{A: \(String(repeating: "hunter2", count: 1_200))}", "more than 8192 bytes"),
    ])
    func aMistakeGetsOneLineWithoutTheValue(headers: String, message: String) {
        let lines = problems(Self.file(headers), readsFiles: true)
        #expect(lines.count == 1 && lines.allSatisfy { $0.contains(message) && !$0.contains("hunter2") }, "\(lines)")
    }
}
