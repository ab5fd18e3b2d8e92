import TunnelWire

/// Remembers the addresses of servers of version 0.1.0, which place a link by its SNI alone. Bound to an event loop.
final class LegacyPlacement {
    typealias Completion = (Result<DialedLink, HandshakeError>) -> Void

    /// More than a client can know.
    private static let limit = 1_024

    private var addresses: Set<String> = []

    /// Makes one attempt, and after CLOSE(misplaced) a second one with `placementName` as the SNI.
    func dial(
        _ address: String, _ names: DialerNames, placementName: String,
        attempt: @escaping (DialerNames, @escaping Completion) -> Void,
        completion: @escaping Completion
    ) {
        var names = names
        if self.addresses.contains(address) { names.serverName = placementName }
        attempt(names) { [names] result in
            switch result {
            case .failure(let error) where error.heard?.code == .misplaced && names.serverName != placementName:
                if self.addresses.count >= Self.limit { self.addresses = [] }
                self.addresses.insert(address)
                return self.dial(address, names, placementName: placementName, attempt: attempt, completion: completion)
            // The server was upgraded, or an SNI router that does not know the placement name now stands before it.
            case .success(let dialed) where dialed.peer.supportsForwarding: self.addresses.remove(address)
            case .failure(let error) where !error.isConnectFailure && error.heard == nil: self.addresses.remove(address)
            default: break
            }
            completion(result)
        }
    }
}
