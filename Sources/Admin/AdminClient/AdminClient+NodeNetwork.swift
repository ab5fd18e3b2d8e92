import AdminModel

extension AdminClient {
    package func nodeNetwork() async throws -> NodeNetworkStatus { try await self.status().nodeNetwork() }

    /// Ask a server for its `nodeNetwork()` first, which tells if it is too old for this.
    package func nodeNetworkOverview() async throws -> NodeNetworkOverview {
        try Self.decode(await self.raw("/v1/node-network"))
    }
}
