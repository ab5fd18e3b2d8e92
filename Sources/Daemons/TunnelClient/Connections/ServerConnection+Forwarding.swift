extension ServerConnection {
    /// How a link that another server forwards got there.
    enum Forwarding: Equatable, CustomStringConvertible {
        /// Through the session's own address, which is shared.
        case balanced
        /// The dial goes to the address of another server.
        case detour(Endpoint)

        var description: String {
            switch self {
            case .balanced: "forwarded by another server at this address"
            case .detour(let endpoint): "forwarded by the server at \(endpoint)"
            }
        }
    }
}
