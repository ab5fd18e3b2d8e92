import Addresses
import AdminModel
import Enrolment
import FoundationEssentials
import NIOCore
import TunnelTransport
import TunnelWire

/// Has a server connect to this worker's kubelet, because a firewall may pass the worker's own connections and drop the others.
struct CallBackProbe: Sendable {
    private var link: RequestLink
    private let server: HostPort

    /// Nil unless a server has answered.
    init?(_ link: RequestLink, among servers: [ServerFacts]) {
        guard let served = servers.first(where: \.isServed) else { return nil }
        self.link = link
        self.link.proxy = served.proxy.map { .required($0) } ?? .direct
        self.server = served.target.address
    }

    @Sendable func outcome(tag: UInt32) async -> Probe.Outcome {
        await self.answer(tag: tag).map(Probe.Outcome.init) ?? Probe.Outcome(.untried)
    }

    /// Whether the server knows a Node of this worker's name.
    func isNode() async -> Bool { await self.answer(tag: .random(in: Probe.tags))?.isNode ?? false }

    private func answer(tag: UInt32) async -> CallBack? {
        let request = LinkRequest(.callBack, body: ByteBuffer(integer: tag))
        // No server takes the request from a client that has not joined by invitation.
        guard
            let body = try? await self.link.send(
                request, host: "\(self.server.host)", port: self.server.port, timeout: .seconds(8)
            ).body
        else { return nil }
        return try? JSONDecoder().decode(CallBack.self, from: Data(body.readableBytesView))
    }
}

extension Probe.Outcome {
    init(_ answer: CallBack) {
        self =
            switch answer.outcome {
            case .accepted: Probe.Outcome(.answered)
            case .refused: Probe.Outcome(.refused, "connection refused")
            case .silent: Probe.Outcome(.failed, "no answer")
            case .untried: Probe.Outcome(.untried)
            }
    }
}
