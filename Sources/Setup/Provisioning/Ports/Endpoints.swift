import Addresses
import Settings
import Support

/// What the operator names on the command line of `expose`, `forward` and `service`.
package enum Endpoint {
    /// Where a forward listens: `PORT`, which means one on 127.0.0.1, or `HOST:PORT`.
    package static func address(_ text: String) throws(SetupError) -> HostPort {
        do { return try AddressForm(.localListener).parse(text).get() } catch {
            throw SetupError(
                .usage, "cannot listen on \(PrintableText.quoted(text)): \(error.message); write a port or HOST:PORT")
        }
    }

    /// `PORT`, `HOST:PORT` or `unix:PATH`.
    package static func target(_ typed: String) throws(SetupError) -> TargetAddress {
        let text: String = typed.withoutSurroundingSpace
        if text.allSatisfy(\.isASCII), case .success(let target) = Rule.target("127.0.0.1:22").parse(text, false) {
            return target
        }
        if let (_, port, transport) = text.lowercased().wholeMatch(of: #/([^/]*[0-9])/(tcp|udp)/#)?.output {
            let advice: String =
                transport == "tcp"
                ? "write \(PrintableText.clean(port, limit: 80))"
                : "UDP needs protocol: udp in the configuration file; see /usr/share/doc/gotunnel/docs/reference/ports.md"
            throw SetupError(.usage, "\(PrintableText.quoted(text)) is not a target: it names a protocol; \(advice)")
        }
        var reason: String = "the path of a socket must be absolute, and at most \(UnixSocket.longestPath) bytes of ASCII"
        if !text.lowercased().hasPrefix("unix:"), case .failure(let error) = AddressForm(.target).parse(text) {
            reason = error.message
        }
        throw SetupError(
            .usage, "\(PrintableText.quoted(text)) is not a target: \(reason); write a port, HOST:PORT or unix:/PATH")
    }

    /// The name of an exposure or a service.
    package static func name(_ text: String) throws(SetupError) -> String {
        guard let name = Names.label(text) else {
            throw SetupError(
                .usage, "\(PrintableText.quoted(text)) is not a valid name; use up to 63 letters, digits and hyphens")
        }
        return name
    }

    /// What a forward leads to. Other tools take an address there.
    package static func service(_ text: String) throws(SetupError) -> String {
        guard Names.label(text) == nil, let target = try? Self.target(text) else { return try Self.name(text) }
        throw SetupError(
            .usage,
            "a forward leads to a service, not to an address; on a controller, run gotunnelctl service add NAME \(target), "
                + "and then give that NAME here")
    }
}

/// The arguments of `gotunnelctl expose`.
package struct ExposureRequest: Sendable, Equatable {
    private static let usualNames = [
        22: "ssh", 80: "http", 443: "https", 3306: "mysql", 3389: "rdp", 5432: "postgres", 5900: "vnc", 6379: "redis",
    ]

    package let name: String
    package let target: TargetAddress
    /// The mapped port; 0 for a dynamic one.
    package let port: Int?
    let isNameGiven: Bool

    package init(target text: String, name: String? = nil, port: Int? = nil) throws(SetupError) {
        // Docker's form, such as 8080:80.
        if let (_, mapped, own) = text.wholeMatch(of: #/([0-9]{1,5}):([0-9]{1,5})/#)?.output {
            throw SetupError(
                .usage,
                "\"\(text)\" is not a target: it has two ports; to offer port \(own) on port \(mapped) of the controllers, "
                    + "run gotunnelctl expose \(own) --port \(mapped)")
        }
        let target = try Endpoint.target(text)
        guard let chosen = name ?? target.hostPort.map({ Self.usualNames[$0.port] ?? "port-\($0.port)" }) else {
            throw SetupError(.usage, "a Unix socket needs --name")
        }
        guard (0...65_535).contains(port ?? 0) else {
            throw SetupError(.usage, "--port takes a port from 1 to 65535, or 0 to let the controllers pick one")
        }
        self.name = try Endpoint.name(chosen)
        self.target = target
        self.port = port
        self.isNameGiven = name != nil
    }
}
