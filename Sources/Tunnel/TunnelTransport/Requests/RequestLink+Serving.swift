import NIOCore
import Support
import TunnelWire

extension RequestLink {
    /// Answers the request of an authenticated dialer, and closes the link.
    static func serve(
        _ link: LinkHandler, unread: ByteBuffer, of peer: AuthenticatedPeer, by responder: (any EnrolmentResponder)?,
        on eventLoop: any EventLoop
    ) {
        FrameWaiter<LinkRequest>.wait(on: link, unread: unread, timeout: HandshakeDeadline.standard, eventLoop: eventLoop) {
            result in
            switch result {
            case .failure(let error): link.close(error.closeFrame)
            case .success(let request):
                let answer = eventLoop.makeFutureWithTask { await Self.answer(request, from: peer, by: responder) }
                answer.assumeIsolated().whenSuccess { frame in
                    link.write(frame)
                    link.flush()
                    link.close(nil)
                }
            }
        }
    }

    /// RESPONSE or CLOSE.
    private static func answer(
        _ request: LinkRequest, from peer: AuthenticatedPeer, by responder: (any EnrolmentResponder)?
    ) async -> ByteBuffer {
        guard request.kind != .probe else {
            var body = ByteBuffer(integer: Timestamp.now().milliseconds)
            body.writeImmutableBuffer(request.body)
            return LinkResponse(body: body).frame()
        }
        do {
            return try await responder?.respond(to: request, from: peer).frame()
                ?? Close(.forbidden, "this server has no enrolment").frame()
        } catch {
            return Close(error.isTemporary ? .busy : .forbidden, error.reason).frame()
        }
    }
}
