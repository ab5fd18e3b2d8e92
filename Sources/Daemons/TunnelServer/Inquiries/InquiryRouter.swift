import AdminModel
import Daemon
import NIOCore
import Settings
import TunnelTransport
import TunnelWire

/// Takes `doctor`'s inquiry to the machine that it is about: this one, a worker by its session, or a peer by a request link.
final class InquiryRouter: Sendable {
    private let shared: SharedState
    private let sessions: [NIOLoopBound<SessionTable>]
    private let desk: InquiryDesk

    /// - Parameter sessions: one table for each event loop.
    init(_ shared: SharedState, sessions: [NIOLoopBound<SessionTable>], configuration: String, environment: ConfigEnvironment) {
        self.shared = shared
        self.sessions = sessions
        self.desk = InquiryDesk(
            configuration: configuration, environment: environment, needs: FirewallNeeds(shared.settings.current),
            logger: shared.logger)
    }

    func ask(_ request: InquiryRequest) async throws(AdminError) -> InquiryAnswer {
        guard request.inquiry.isWithinLimits else {
            throw AdminError(400, "an inquiry has at most \(Inquiry.probeLimit) probes, each with an IP address")
        }
        let locator = NodeLocator(directory: self.shared.directory, routing: self.shared.routing, store: self.shared.enrolment)
        guard let machine = locator.locate(request.machine, as: request.role) else {
            throw .notFound("no controller or worker has the name or address \(request.machine); see gotunnelctl nodes")
        }
        let named = InquiryRequest(
            machine: machine.name, role: machine.kind == .server ? .controller : .worker, inquiry: request.inquiry)
        switch machine.kind {
        case .nodeWithoutDaemon: return InquiryAnswer(refusal: "it runs no gotunnel")
        case .server where machine.name == self.shared.name:
            return await self.answer(request.inquiry, from: self.shared.name)
        case .server: return await self.pass(named, to: machine.name)
        case .worker:
            if let answer = await self.askOwnClient(named) { return answer }
            guard let peer = self.shared.directory.holders(of: machine.name).map(\.server).min() else {
                return InquiryAnswer(refusal: "it is not linked")
            }
            return await self.pass(named, to: peer)
        }
    }

    /// A peer's inquiry is about this server or one of its clients, and is never passed on.
    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws(RequestRefusal) -> LinkResponse {
        guard peer.hello.role == .server else { throw RequestRefusal("only a server may ask this") }
        guard let asked = try? AdminJSON.decode(InquiryRequest.self, from: Array(request.body.readableBytesView)),
            asked.inquiry.isWithinLimits
        else {
            throw RequestRefusal("this version does not know that inquiry")
        }
        if asked.machine == self.shared.name, asked.role != .worker {
            return LinkResponse(body: await self.answer(asked.inquiry, from: peer.hello.name).body)
        }
        return LinkResponse(body: (await self.askOwnClient(asked) ?? InquiryAnswer(refusal: "it is not linked")).body)
    }

    private func answer(_ inquiry: Inquiry, from server: String) async -> InquiryAnswer {
        inquiry.action == .call
            ? await WayBack(shared: self.shared).answer(inquiry) : await self.desk.answer(inquiry, from: server)
    }

    /// Nil if the client has no link to this server.
    private func askOwnClient(_ request: InquiryRequest) async -> InquiryAnswer? {
        let name: String = request.machine
        let home: NIOLoopBound<SessionTable> = self.sessions[
            Placement.loop(key: Placement.key(client: name), count: self.sessions.count)]
        let driver: @Sendable () -> SessionDriver? = { home.value.session(named: name)?.driver }
        // A loop that has ended has no sessions.
        let isLinked: Bool = (try? await home.eventLoop.submit { driver()?.isAttached ?? false }.get()) ?? false
        guard isLinked, let body = try? AdminJSON.encode(request.inquiry) else { return nil }
        return await self.shared.inquiries.answer(of: name, within: request.inquiry.timeout) { id in
            home.eventLoop.execute { driver()?.send(.inquiry(InquiryFrame(id: id, body: ByteBuffer(bytes: body)))) }
        }
    }

    private func pass(_ request: InquiryRequest, to peer: String) async -> InquiryAnswer {
        guard let address = self.shared.directory.address(of: peer), let body = try? AdminJSON.encode(request) else {
            return InquiryAnswer(refusal: "no address of \(peer) is known")
        }
        var link: RequestLink = self.shared.proof.requestLink()
        link.connectTimeout = .seconds(2)
        do {
            let answer: RequestLink.Answer = try await link.send(
                LinkRequest(.inquire, body: ByteBuffer(bytes: body)), host: address.host, port: Int(address.port),
                timeout: request.inquiry.timeout + .seconds(1))
            return InquiryAnswer(body: answer.body)
        } catch {
            return InquiryAnswer(refusal: "\(peer) cannot be asked: \(error)")
        }
    }
}
