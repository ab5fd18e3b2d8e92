import AdminModel
import Daemon
import NIOCore
import TunnelWire

extension GotunnelClient {
    /// Only a server's session brings an INQUIRY here. A direct link from another worker does not.
    func answerInquiries(on worker: ClientLoop) {
        let desk = InquiryDesk(configuration: self.configuration, logger: self.log)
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
}
