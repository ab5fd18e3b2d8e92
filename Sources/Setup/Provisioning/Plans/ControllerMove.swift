import Addresses
import AdminClient
import AdminModel
import Settings
import Support

/// A change after which a controller may no longer answer where its workers dial it.
package struct ControllerMove: Sendable {
    private let from: ControllerAddresses
    private let to: ControllerAddresses
    private let admin: AdminClient

    /// A worker waits for up to 15 s between two dials.
    private static let returnTimeout: Duration = .seconds(60)
    private static let namesShown: Int = 20

    /// Nil if every address stays, or if the controller is new.
    init?(_ existing: Installation, to: ControllerAddresses) {
        // Options that no longer parse have never set a controller up.
        guard let from = existing.record?.controller.flatMap({ try? ControllerAddresses($0) }) else { return nil }
        let keepsListener: Bool =
            to.listen.port == from.listen.port && (to.listen == from.listen || to.listen.address?.isAny ?? false)
        guard !keepsListener || !from.advertise.allSatisfy(to.advertise.contains) else { return nil }
        self.from = from
        self.to = to
        self.admin = AdminClient(socket: existing.machine.adminSocket(of: .server))
    }

    /// The record is about to lose the old addresses, but a repeated command must still fail if a worker reaches only those.
    package func remembering(on machine: Machine) -> Step {
        let addresses: Set<String> = Set((machine.addressesBeforeMove ?? []) + self.from.advertise.map(\.description))
        return .file(
            machine.pendingMove, contents: addresses.sorted().map { "\($0)\n" }.joined(), mode: 0o644, ifDifferent: .replace)
    }

    /// The command that undoes it. The workers still know the old address, so it need not ask about those that are offline.
    package var wayBack: String {
        var options: [(name: String, value: HostPort)] = self.from.advertise.map { ("advertise", $0) }
        // An option that is given once is kept, and would no longer follow the advertised port in the next move.
        if !self.returnsByAdvertiseAlone { options += [("peer-address", self.from.peer), ("listen", self.from.listen)] }
        return "gotunnelctl readdress --yes " + options.map { "--\($0.name) '\($0.value)'" }.joined(separator: " ")
    }

    private var returnsByAdvertiseAlone: Bool {
        let given = ControllerAddresses.Options(advertise: self.from.advertise.map(\.description))
        let result: ControllerAddresses? = try? ControllerAddresses(given.following(self.to.options), earlier: self.to.options)
        return result?.peer == self.from.peer && result?.listen == self.from.listen
    }

    /// For a command that moves nothing, such as the repetition of one that has lost the workers. Nil if any worker is linked.
    package static func warning(ofUnused addresses: ControllerAddresses, on machine: Machine) async -> String? {
        let admin = AdminClient(socket: machine.adminSocket(of: .server))
        // The steps report a server that does not answer.
        guard let now = try? await admin.announce(AnnounceRequest(addresses, isDryRun: true)), now.linked.isEmpty,
            !now.offline.isEmpty
        else { return nil }
        return "No worker has a link to this controller. If \(Self.list(now.offline)) should have one, open or forward "
            + "\(addresses.advertise[0]), or go back to the earlier address."
    }

    /// Asks the running server which workers it can tell; nil if it does not answer. It changes nothing.
    package func outlook() async -> AnnounceResult? { try? await self.admin.announce(AnnounceRequest(self.to, isDryRun: true)) }

    /// Names the workers that the move would lose; nil if there are none.
    package func warning(_ outlook: AnnounceResult?) -> String? {
        let remedy = "gotunnelctl readdress --server \(self.to.advertise[0])"
        guard let outlook else {
            return "gotunnel-server does not answer, so no worker learns the new address from it. A worker that reaches no other "
                + "controller is cut off until someone runs there: \(remedy)"
        }
        guard !outlook.offline.isEmpty else { return nil }
        let other: String = outlook.hasOtherControllers ? "or another controller's " : ""
        return "These workers are offline, and will not learn the new address: \(Self.list(outlook.offline)). "
            + "Each that does not know that \(other)already is cut off until someone runs there: \(remedy)"
    }

    /// The step comes before any file is changed. The workers keep the old address too, so going back brings them back.
    /// - Parameter confirm: gets a warning about the workers that have not answered, and throws unless the move is to go on.
    package func announcement(to outlook: AnnounceResult, confirm: @escaping @Sendable (String) throws -> Void) -> Step {
        .task("give the new address to the linked workers (\(outlook.linked.count))") {
            let silent: [String] = try await self.admin.announce(AnnounceRequest(self.to, isDryRun: false)).unconfirmed
            guard !silent.isEmpty else { return .done }
            let problem = "\(Self.list(silent)) did not confirm it, and may be cut off"
            try confirm(problem)
            return .skipped(problem)
        }
    }

    /// The step follows the server's restart.
    package func awaitReturn(of outlook: AnnounceResult) -> Step {
        .task("wait until the workers that were linked are back") {
            let deadline: ContinuousClock.Instant = .now + Self.returnTimeout
            while true {
                let now: AnnounceResult = try await self.admin.announce(AnnounceRequest(self.to, isDryRun: true))
                // A restarted server may not know yet that a worker is offline, so only a link counts while it is the only one.
                let expected = Set(outlook.linked)
                let missing: Set<String> =
                    now.hasOtherControllers ? expected.intersection(now.offline) : expected.subtracting(now.linked)
                if missing.isEmpty { return .verified }
                guard .now < deadline else {
                    throw SetupError(
                        .temporary,
                        "these workers have not come back at \(self.to.advertise[0]): \(Self.list(missing.sorted())); open or forward that "
                            + "port. They still try the old address")
                }
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }

    private static func list(_ names: [String]) -> String { PrintableText.list(names, limit: Self.namesShown) }
}

extension AnnounceRequest {
    fileprivate init(_ addresses: ControllerAddresses, isDryRun: Bool) {
        self.init(
            addresses: addresses.advertise.map(\.description), port: UInt16(clamping: addresses.listen.port), dryRun: isDryRun)
    }
}
