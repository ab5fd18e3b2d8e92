/// Where a mapped port listens, and for whom.
///
/// Both travel in the field that once held only the address, as in `0.0.0.0 from 192.0.2.0/24,2001:db8::/32`. A server that cannot
/// enforce the sources therefore finds no valid address and keeps the port closed, whether it learns of it from the client, from
/// a peer or from a handoff.
package struct PortBinding: Sendable, Equatable {
    /// The longest text that the wire carries.
    package static let textLimit: Int = 200
    private static let keyword: String = "from "

    /// Nil leaves it to each server.
    package let address: String?
    /// Nil admits any source.
    package let sources: [CIDR]?

    package init(address: IPAddress?, sources: [CIDR]?) {
        self.address = address?.description
        self.sources = sources
    }

    /// A range that cannot be read admits nobody.
    package init(_ text: String?) {
        guard let text, let keyword = text.firstRange(of: Self.keyword) else {
            self.address = text
            self.sources = nil
            return
        }
        self.address = text[..<keyword.lowerBound].split(separator: " ").first.map(String.init)
        self.sources = text[keyword.upperBound...].split(separator: ",").compactMap { CIDR(String($0)) }
    }

    package var text: String? {
        guard let sources else { return self.address }
        return (self.address.map { "\($0) " } ?? "") + Self.keyword + sources.map(\.description).joined(separator: ",")
    }

    /// - Parameter source: `192.0.2.1:40000` or `[2001:db8::1]:40000`.
    package func admits(_ source: String) -> Bool {
        guard let sources else { return true }
        guard case .address(let address)? = HostPort(source)?.host else { return false }
        return sources.contains { $0.contains(address.unmapped) }
    }
}
