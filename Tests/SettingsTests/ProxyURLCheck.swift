import Addresses
import Settings

/// Reads any bytes as a proxy's URL, and as `$NO_PROXY`.
package enum ProxyURLCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        let text = String(decoding: input, as: UTF8.self)
        let exceptions = NoProxyList(text)
        for host in ["a.example.org", "192.0.2.1", "2001:db8::1"].compactMap({ Host($0) }) { _ = exceptions.contains(host) }
        guard var url = try? ProxyURL(text) else { return nil }
        guard url.description.utf8.allSatisfy({ (0x21...0x7E).contains($0) }), !url.description.contains("@") else {
            return "the description is not printable, or has credentials"
        }
        url.password = nil
        return (try? ProxyURL(url.textWithoutPassword)) == url ? nil : "the URL changed when it was written and read"
    }
}
