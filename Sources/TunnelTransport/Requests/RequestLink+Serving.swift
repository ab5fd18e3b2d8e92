import Identity
import NIOCore
import Support
import TunnelWire

/// The credentials that the cluster has issued, and the requests that change them. Called from any thread.
package protocol EnrolmentHost: Sendable {
    /// The key of the enrolled client or, on a request link, of the invitation that this dialer names.
    func key(for dialer: Hello) -> AuthenticationKey?
    /// Throws a `RequestRefusal` for the dialer to see.
    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws(RequestRefusal) -> LinkResponse
}

/// Why a server does not fulfil a request.
package struct RequestRefusal: Error {
    package let reason: String
    /// Another server, or a later attempt, may succeed.
    package let isTemporary: Bool

    package init(_ reason: String, isTemporary: Bool = false) {
        self.reason = reason
        self.isTemporary = isTemporary
    }
}

extension RequestLink {
    /// Answers the request of an authenticated dialer, and closes the link.
    static func serve(
        _ link: LinkHandler, unread: ByteBuffer, of peer: AuthenticatedPeer, by host: (any EnrolmentHost)?,
        on eventLoop: any EventLoop
    ) {
        FrameWaiter<LinkRequest>.wait(on: link, unread: unread, timeout: HandshakeDeadline.standard, eventLoop: eventLoop) {
            result in
            switch result {
            case .failure(let error): link.close(error.closeFrame)
            case .success(let request):
                let answer = eventLoop.makeFutureWithTask { await Self.answer(request, from: peer, by: host) }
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
        _ request: LinkRequest, from peer: AuthenticatedPeer, by host: (any EnrolmentHost)?
    ) async -> ByteBuffer {
        guard request.kind != .probe else {
            var body = ByteBuffer(integer: Timestamp.now().milliseconds)
            body.writeImmutableBuffer(request.body)
            return LinkResponse(body: body).frame()
        }
        do {
            return try await host?.respond(to: request, from: peer).frame()
                ?? Close(.forbidden, "this server has no enrolment").frame()
        } catch {
            return Close(error.isTemporary ? .busy : .forbidden, error.reason).frame()
        }
    }
}
