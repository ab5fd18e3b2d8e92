import TunnelSession
import TunnelWire

/// The last word on a link. Where another link was cut inside a frame, the other end takes whatever comes first for its rest.
extension SessionDriver {
    /// Closes the link that carries the session, behind the rest of a frame that the last one was cut in.
    func close(_ link: LinkHandler, saying closeFrame: Close) {
        if let rest = self.session.finishFrame() { link.write(rest) }
        // The other end then knows of streams whose last bytes have just arrived that they are complete. What cannot be understood was not
        // received, though it may be counted.
        if closeFrame.code != .protocolViolation { link.write(self.session.lastAcknowledgement()) }
        link.close(closeFrame)
    }

    /// Closes a link that was made for this session and will not carry it.
    ///
    /// Of a session that another process has nothing is said: the other end is to look for that process.
    func decline(_ link: LinkHandler, peerReceived: UInt64, _ closeFrame: Close) {
        guard !self.isHandedOff else { return link.abandon() }
        do throws(WireError) {
            if let rest = try self.session.restOfFrame(peerReceived: peerReceived) { link.write(rest) }
            link.close(closeFrame)
        } catch {
            link.abandon()
        }
    }

    /// A link that was dialled to resume the session is not wanted after all.
    package func decline(_ dialed: DialedLink, _ closeFrame: Close) {
        self.decline(dialed.link, peerReceived: dialed.welcome.received, closeFrame)
    }
}
