import Testing

@testable import AdminModel
@testable import AdminServer

/// The admin JSON of each compatible release is read completely and written again with every key.
@Suite struct GoldenAdminTests {
    private func expectRoundTrip<Value: Codable>(_ type: Value.Type, _ released: [UInt8]) throws {
        try Golden.expectKept(released, in: AdminJSON.encode(AdminJSON.decode(type, from: released)))
    }

    @Test(arguments: Golden.compatibleReleases, ["server-status", "client-status"])
    func status(release: String, name: String) throws {
        try self.expectRoundTrip(DaemonStatus.self, Golden.bytes("\(release)/admin/\(name).json"))
    }

    @Test(arguments: Golden.compatibleReleases) func rows(release: String) throws {
        try self.expectRoundTrip([PeerStatus].self, Golden.bytes("\(release)/admin/peers.json"))
        try self.expectRoundTrip([ClientRow].self, Golden.bytes("\(release)/admin/clients.json"))
        try self.expectRoundTrip([ExposureRow].self, Golden.bytes("\(release)/admin/exposures.json"))
        try self.expectRoundTrip([StreamRow].self, Golden.bytes("\(release)/admin/streams.json"))
    }

    /// The recorded cluster was healthy, and a healthy one leaves this key out.
    @Test(arguments: Golden.compatibleReleases) func reasons(release: String) throws {
        func withReason(_ name: String) throws -> [UInt8] {
            let text = String(decoding: try Golden.bytes("\(release)/admin/\(name).json"), as: UTF8.self)
            return Array(text.replacing("{", with: #"{"reason":"draining","#, maxReplacements: 1).utf8)
        }
        try self.expectRoundTrip(DaemonStatus.self, withReason("server-status"))
        try self.expectRoundTrip(DaemonStatus.self, withReason("client-status"))
        try self.expectRoundTrip([ExposureRow].self, withReason("exposures"))
    }

    @Test(arguments: Golden.compatibleReleases) func answers(release: String) throws {
        try self.expectRoundTrip(ActionResult.self, Golden.bytes("\(release)/admin/action.json"))
        try self.expectRoundTrip(ErrorBody.self, Golden.bytes("\(release)/admin/error.json"))
    }

    /// What a released `gotunnelctl` sends. These keys are optional, so a renamed one would be ignored silently.
    @Test func requests() throws {
        try self.expectRoundTrip(StopRequest.self, Array(#"{"places":80,"store":16}"#.utf8))
        try self.expectRoundTrip(DrainRequest.self, Array(#"{"wait":true}"#.utf8))
        try self.expectRoundTrip(MoveRequest.self, Array(#"{"peer":"controller-2"}"#.utf8))
        try self.expectRoundTrip(ServerRequest.self, Array(#"{"server":"controller-2"}"#.utf8))
    }
}
