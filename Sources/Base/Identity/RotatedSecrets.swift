import FoundationEssentials
import StateFiles

/// One step of `gotunnelctl cluster rotate-secret`, as servers send it to each other.
package struct RotationStep: Codable, Equatable, Sendable {
    /// Counts the rotations of the cluster.
    package var generation: UInt32
    /// A rotation has the steps 1 to 3.
    package var step: Int
    /// As in `cluster.secrets`: all are accepted, and the first is the one to dial with.
    private var secrets: [String]
    /// The public keys of the servers that may have the secrets.
    private var recipients: [Data]

    private enum CodingKeys: String, CodingKey { case generation, step, secrets, recipients }

    /// The three steps that replace `current` with `new`. Servers that are one step apart can always link.
    package static func steps(
        replacing current: [Token], with new: Token, generation: UInt32, recipients: [[UInt8]]
    ) -> [RotationStep] {
        // An interrupted rotation leaves two secrets in use, and more that no server dials with any longer or yet.
        let old = Array(current.prefix(2))
        return [old + [new], [new] + old, [new]].enumerated().map { index, secrets in
            RotationStep(
                generation: generation, step: index + 1, secrets: secrets.map { $0.reveal() },
                recipients: recipients.map { Data($0) })
        }
    }

    /// Nil unless it is valid.
    package init?(decoding bytes: [UInt8]) {
        guard let step = try? JSONDecoder().decode(RotationStep.self, from: Data(bytes)), step.isValid else { return nil }
        self = step
    }

    fileprivate init(generation: UInt32, step: Int, secrets: [String], recipients: [Data]) {
        self.generation = generation
        self.step = step
        self.secrets = secrets
        self.recipients = recipients
    }

    /// Contains the secrets.
    package var encoded: [UInt8] { Array((try? JSONEncoder().encode(self)) ?? Data()) }

    package var tokens: [Token] { self.secrets.compactMap { try? Token($0) } }

    package func isFor(publicKey: [UInt8]) -> Bool { self.recipients.contains(Data(publicKey)) }

    package func isLater(than other: RotationStep?) -> Bool {
        other.map { (self.generation, self.step) > ($0.generation, $0.step) } ?? true
    }

    fileprivate var isValid: Bool {
        (1...3).contains(self.step) && (1...3).contains(self.secrets.count) && self.tokens.count == self.secrets.count
    }
}

/// `cluster-secrets.json` in the state directory: the latest `RotationStep` that this server has taken. The daemon cannot write
/// its configuration, so the configured secrets of that time stand for the step's from then on.
package struct RotatedSecrets: VersionedDocument, Sendable {
    package private(set) var version: Int = 1
    package private(set) var current: RotationStep
    /// Digests of the configured secrets that `current` replaces. One that is configured later counts as it is written.
    private var replaces: [String]

    private enum CodingKeys: String, CodingKey { case version, current, replaces }

    package init(_ step: RotationStep, replacing configured: [Token], after earlier: RotatedSecrets?) {
        self.current = step
        self.replaces = Set((earlier?.replaces ?? []) + configured.map(Self.digest)).sorted()
    }

    package func isInEffect(for configured: [Token]) -> Bool { configured.contains { self.replaces.contains(Self.digest($0)) } }

    /// The secrets to use in place of the configured ones, without duplicates.
    package func secrets(for configured: [Token]) -> [Token] {
        configured.flatMap { self.replaces.contains(Self.digest($0)) ? self.current.tokens : [$0] }.reduce(into: []) {
            all, next in
            if !all.contains(where: next.hasSameSecret(as:)) { all.append(next) }
        }
    }

    /// The digests of the configured secrets that no voter uses any longer.
    package var retired: [String] {
        self.current.step < 3 ? [] : Set(self.replaces).subtracting(self.current.tokens.map(Self.digest)).sorted()
    }

    /// Replaces the configured secrets with one that no other server has. The rotation that this server has missed is later.
    package init(isolatedWith secret: Token, replacing configured: [Token], after earlier: RotatedSecrets?) {
        let step = RotationStep(
            generation: earlier?.current.generation ?? 0, step: earlier?.current.step ?? 1, secrets: [secret.reveal()],
            recipients: [])
        self.init(step, replacing: configured, after: earlier)
    }

    package static func digest(_ secret: Token) -> String {
        Hex.text(AuthenticationKey(secret, for: .clusterSecret).tag(for: "replaced"))
    }

    /// Nil if there is none.
    package static func load(directory: String) throws(StateProblem) -> RotatedSecrets? {
        try Self.file(in: directory).load(
            as: .secret(), hint: "remove it; the server then fetches the cluster secret from its peers")
    }

    package func save(directory: String) throws(StateProblem) { try Self.file(in: directory).save(self) }

    package var isValid: Bool { self.current.isValid }

    private static func file(in directory: String) -> VersionedFile<Self> { .init("cluster-secrets.json", in: directory) }
}
