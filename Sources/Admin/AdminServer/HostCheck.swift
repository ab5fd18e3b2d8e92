import AdminModel
import Hummingbird
import NIOCore
import Support

/// Refuses requests whose `Host` is a name that an attacker may control.
///
/// A web page can point its own name at this address (DNS rebinding) and then read the answers, but its browser still sends that
/// name. Probes and scrapers come by names that cannot be known here, so their paths stay open.
struct HostCheck: RouterMiddleware {
    typealias Context = BasicRequestContext

    private static let openPaths: Set<String> = ["/healthz", "/readyz", "/metrics"]

    private let names: Set<String>

    /// - Parameter configured: the host of `admin.addr`.
    init(configured: String?) {
        self.names = Set(["localhost", MachineName.current, configured?.lowercased()].compactMap(\.self))
    }

    /// - Parameter authority: `host` or `host:port`. Browsers always send one.
    func allows(_ authority: String?) -> Bool {
        guard let authority = authority?.lowercased(), !authority.isEmpty else { return true }
        let host = authority.hasPrefix("[") ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" }
        if (try? SocketAddress(ipAddress: String(host.prefix { $0 != "%" }), port: 0)) != nil {
            // Only IPv6 has zones.
            return authority.hasPrefix("[") || !host.contains("%")
        }
        return self.names.contains(String(host.hasSuffix(".") ? host.dropLast() : host))
    }

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        guard Self.openPaths.contains(request.uri.path) || self.allows(request.head.authority) else {
            let host = PrintableText.clean(request.head.authority ?? "", limit: 80)
            throw AdminError(421, "Host \"\(host)\" is not served here; use an IP address, localhost or the host of admin.addr")
        }
        return try await next(request, context)
    }
}
