import TunnelWire

/// An authenticated server's identity.
struct ServerIdentity: Codable, Sendable {
    var name: String
    var installation: WireID
    var instance: WireID
    /// The server's program and version, for display.
    var software: String

    private enum CodingKeys: String, CodingKey {
        case name, installation, instance, software
    }

    init(_ hello: Hello) {
        self.name = hello.name
        self.installation = hello.installation
        self.instance = hello.instance
        self.software = hello.software
    }
}
