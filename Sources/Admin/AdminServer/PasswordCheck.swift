import AdminModel
import Crypto
import Foundation
import Hummingbird

/// Asks for `admin.password` by HTTP Basic authentication (RFC 7617), with any user name.
struct PasswordCheck: RouterMiddleware {
    typealias Context = BasicRequestContext

    /// Load balancers and kubelets probe without credentials.
    private static let openPaths: Set<String> = ["/healthz", "/readyz"]

    let password: @Sendable () throws -> String

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        if try Self.openPaths.contains(request.uri.path) || accepts(request.headers[.authorization]) {
            return try await next(request, context)
        }
        var response = Response.error(AdminError(401, "this address needs admin.password, with any user name"))
        response.headers[.wwwAuthenticate] = #"Basic realm="gotunnel", charset="UTF-8""#
        return response
    }

    private func accepts(_ authorization: String?) throws -> Bool {
        guard let words = authorization?.split(separator: " "), words.count == 2, words[0].lowercased() == "basic",
            let credentials = Data(base64Encoded: String(words[1])), let colon = credentials.firstIndex(of: UInt8(ascii: ":"))
        else { return false }
        // The caller is not authenticated, so it is not told the file's path.
        guard let password = try? password() else {
            throw AdminError(503, "admin.password_file cannot be read; run gotunnelctl config check on that machine")
        }
        return isSameSecret(credentials[(colon + 1)...], password)
    }
}

/// Compares digests, so that the time taken says nothing about `secret`.
func isSameSecret(_ given: some Sequence<UInt8>, _ secret: String) -> Bool {
    SHA256.hash(data: Array(given)) == SHA256.hash(data: Array(secret.utf8))
}
