import Addresses
import ClusterAPI
import ClusterCore
import Identity
import NIOCore
import Support
import TLSProviders
import TunnelTransport
import TunnelWire

/// A running controller of the cluster that is to be restored.
struct Survivor: Equatable, Sendable {
    enum Leader: Equatable, Sendable {
        case none
        case named(String)
        /// The controller has another cluster secret by now, or has not answered the request.
        case unknown
    }

    let name: String
    let address: String
    let installation: WireID
    let leader: Leader
    /// Nil if its state was never restored.
    var timeline: WireID?
}

extension ClusterBackup {
    /// Longer than an election takes with either engine.
    private static let electionTime: Duration = .seconds(7)

    /// Asks at every known address, and again while those that answer might only be between two leaders.
    func survivors(waitingForLeader waits: Bool) async throws -> [Survivor] {
        let deadline: ContinuousClock.Instant = .now + (waits ? Self.electionTime : .zero)
        while true {
            let found: [Survivor] = try await self.askControllers()
            guard !found.isEmpty, found.allSatisfy({ $0.leader == .none }), .now < deadline else { return found }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private func askControllers() async throws -> [Survivor] {
        var rng = SystemRandomNumberGenerator()
        // Without the secret, a server still says which cluster it belongs to.
        let secret: Token = self.secret.flatMap { try? Token($0) } ?? Token.generate(using: &rng)
        var link = RequestLink(name: "restore", role: .server, credential: .clusterSecret(secret), tls: try .dialer())
        link.connectTimeout = .seconds(3)
        let cluster: String? = self.state.cluster?.description
        let answers: [Survivor] = await withTaskGroup(of: Survivor?.self) { [link] group in
            for address in self.addresses.prefix(Limits.peerServers).compactMap({ HostPort($0) }) {
                group.addTask {
                    let (hello, leader) = await Self.ask(address, over: link)
                    guard let hello, hello.cluster == cluster else { return nil }
                    if case .removed? = self.state.state.records?.formerController(hello.name)?.fate,
                        leader == .none || leader == .unknown
                    {
                        return nil
                    }
                    return Survivor(
                        name: hello.name, address: "\(address)", installation: hello.installation, leader: leader,
                        timeline: hello.timeline)
                }
            }
            return await group.reduce(into: []) { if let survivor = $1 { $0.append(survivor) } }
        }
        return answers.sorted { ($0.name, $0.address) < ($1.name, $1.address) }.reduce(into: []) { all, next in
            if !all.contains(where: { $0.installation == next.installation && $0.leader == next.leader }) { all.append(next) }
        }
    }

    private static func ask(_ address: HostPort, over link: RequestLink) async -> (Hello?, Survivor.Leader) {
        do {
            let answer: RequestLink.Answer = try await link.send(
                LinkRequest(.getLeader), host: "\(address.host)", port: address.port, timeout: link.connectTimeout)
            let leader: String = PrintableText.clean(String(buffer: answer.body))
            return (answer.server, leader.isEmpty ? .none : .named(leader))
        } catch {
            return (error.server, .unknown)
        }
    }
}
