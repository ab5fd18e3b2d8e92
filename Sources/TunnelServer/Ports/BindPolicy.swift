import Identity
import Settings
import Support

/// The addresses that mapped ports may listen on: `server.exposures.bind` and `allow_bind`. Pure.
struct BindPolicy: Sendable {
    /// For exposures that ask for none.
    let defaultAddress: String
    private let allowed: Set<String>

    init(_ settings: MappedPortSettings) {
        self.defaultAddress = settings.bind.description
        self.allowed = Set(([settings.bind] + settings.allowBind).map(\.description))
    }

    func access(to address: String?) -> AccessDecision {
        guard let address, !self.allowed.contains(address) else { return .allowed }
        return .refused(
            "bind address \(PrintableText.clean(address, limit: 45)) is not allowed: add it to server.exposures.allow_bind")
    }
}
