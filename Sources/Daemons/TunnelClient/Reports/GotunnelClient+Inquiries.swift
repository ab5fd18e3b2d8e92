import Addresses
import AdminModel
import Daemon
import NIOCore
import Settings
import Support
import TunnelTransport
import TunnelWire

extension GotunnelClient {
    /// Only a server's session brings an INQUIRY here. A direct link from another worker does not.
    func answerInquiries(on worker: ClientLoop) {
        let needs: FirewallNeeds = self.settings.withLock { FirewallNeeds($0) }
        let desk = InquiryDesk(
            configuration: self.configuration, environment: self.configEnvironment, needs: needs, logger: self.log
        ) { [weak self] server in
            await self?.tryAddresses(of: server) ?? []
        }
        let eventLoop: any EventLoop = self.eventLoop
        worker.links.onInquiry = { [weak self] frame, connection in
            let isAllowed: Bool = self?.settings.withLock { $0.allowsRemoteDoctor } ?? false
            let server: String = connection.peer?.name ?? ""
            let answer: EventLoopFuture<InquiryAnswer> = eventLoop.makeFutureWithTask {
                guard isAllowed else { return InquiryAnswer(refusal: "it has client.remote_doctor: false") }
                guard let inquiry = try? AdminJSON.decode(Inquiry.self, from: Array(frame.body.readableBytesView)) else {
                    return InquiryAnswer(refusal: "its version does not know that inquiry")
                }
                return await desk.answer(inquiry, from: server)
            }
            answer.assumeIsolated().whenSuccess { [weak session = connection.session] in
                session?.send(.answer(AnswerFrame(id: frame.id, body: $0.body)))
            }
        }
    }

    /// A worker dials only what it would anyway, so a server cannot have its network scanned. A probe begins no session.
    private func tryAddresses(of server: String) async -> [InquiryAnswer.Dial] {
        let settings = self.settings.withLock { $0 }
        // `onLoop` fails only after the event loop has ended.
        guard !settings.isDialled, let known = try? await self.onLoop({ $0.links.addresses(of: server) }) else {
            return []
        }
        let proof: ClientCredentials.Proof = self.proof.withLock { $0 }
        var link: RequestLink = proof.requestLink(settings)
        link.proxy = proof.proxy
        link.connectTimeout = .seconds(5)
        let attempts: [Task<InquiryAnswer.Dial, Never>] = known.map {
            [link] address in
            Task {
                var link: RequestLink = link
                link.front = address.front
                do {
                    _ = try await link.probe(host: "\(address.host)", port: address.port)
                    return InquiryAnswer.Dial(address: "\(address)", failure: nil)
                } catch {
                    return InquiryAnswer.Dial(address: "\(address)", failure: PrintableText.clean("\(error)", limit: 200))
                }
            }
        }
        var dials: [InquiryAnswer.Dial] = []
        for attempt in attempts { dials.append(await attempt.value) }
        return dials
    }
}

extension ServerLinks {
    /// The announced ones, and the one in use: that may be a configured address which the server no longer announces.
    fileprivate func addresses(of server: String) -> [HostPort] {
        let inUse: [HostPort] = self.connections.filter { $0.isUp && !$0.isDetoured && $0.peer?.name == server }.map(
            \.currentEndpoint.entry)
        return (Array(self.directory.addresses(ofServer: server).prefix(ServerDirectory.maximumAddressesPerServer)) + inUse)
            .withoutDuplicates()
    }
}
