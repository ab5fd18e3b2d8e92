/// The configuration and the record of a controller that gets another name, other addresses or other peers. The operator's
/// edits stay.
package struct ControllerRewrite: Sendable {
    package let configuration: String
    package let record: String
    /// The steps that write both files.
    package let steps: [Step]

    package init(_ existing: Installation, record: SetupRecord, addresses: ControllerAddresses) throws {
        let plan: SetupPlan = try .controller(existing, record: record, addresses: addresses, secret: existing.secret ?? "")
        self.configuration = plan.configuration.text
        self.record = try plan.record.text
        self.steps =
            plan.configuration.steps + [
                .file(existing.machine.record(of: .server), contents: self.record, mode: 0o644, ifDifferent: .replace)
            ]
    }

    /// Nil unless `init` or `join` has written one of these addresses into `cluster.peers`.
    package static func dropping(peers: [String], from existing: Installation) throws -> ControllerRewrite? {
        guard var record = existing.record, record.addresses.contains(where: peers.contains) else { return nil }
        record.addresses.removeAll(where: peers.contains)
        let unchanged = try ControllerAddresses(ControllerAddresses.Options(advertise: []), earlier: record.controller)
        return try ControllerRewrite(existing, record: record, addresses: unchanged)
    }
}
