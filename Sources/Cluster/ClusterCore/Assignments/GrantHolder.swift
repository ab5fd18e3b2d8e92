/// The holder of a dynamic port. It omits the installation, so that a client that lost its disk keeps its port.
package struct GrantHolder: Hashable, Sendable {
    package var client: String
    package var exposure: String

    package init(client: String, exposure: String) {
        self.client = client
        self.exposure = exposure
    }

    init(_ grant: PortGrant) { self.init(client: grant.client, exposure: grant.exposure) }
}
