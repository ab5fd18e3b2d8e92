import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct ResumeWindowTests {
    private static let short = Duration.seconds(5)
    private static let long = Duration.seconds(30)

    @Test func theOtherEndIsToldAtOnce() throws {
        var couple = try Couple()
        couple.dialer.setResumeWindow(Self.short, now: .start)
        try couple.exchange()
        #expect(couple.acceptor.resumeWindow == Self.short && couple.dialer.resumeWindow == Self.short)
    }

    @Test func whatIsSetWithoutALinkIsSaidOnTheNextOne() throws {
        var couple = try Couple()
        couple.dialer.detach(now: .start)
        couple.acceptor.detach(now: .start)
        couple.dialer.setResumeWindow(Self.long, now: .start)
        couple.dialer.setResumeWindow(Self.short, now: .start)
        #expect(couple.dialer.resumeWindow == Self.short)
        try couple.acceptor.attach(peerReceived: couple.dialer.received, now: .start)
        try couple.dialer.attach(peerReceived: couple.acceptor.received, now: .start)
        try couple.exchange()
        #expect(couple.acceptor.resumeWindow == Self.short)
    }

    @Test func aSessionThatHasNoLinkYetSaysItOnTheFirst() throws {
        var session = Session(side: .dialer, configuration: SessionConfiguration(), now: .start)
        session.setResumeWindow(Self.short, now: .start)
        try session.attach(peerReceived: 0, now: .start)
        #expect(session.labels().contains("RESUME_WINDOW"))
    }

    /// If all links break at once, it is too late to announce a longer window.
    @Test func theOtherEndMayBeToldALongerOne() throws {
        var couple = try Couple()
        couple.dialer.setResumeWindow(Self.short, announcing: Self.long, now: .start)
        try couple.exchange()
        #expect(couple.acceptor.resumeWindow == Self.long && couple.dialer.resumeWindow == Self.short)
        couple.dialer.setResumeWindow(Self.long, announcing: Self.long, now: .start)
        #expect(couple.dialer.controlQueued == 0, "what the other end was told has not changed")
        #expect(couple.dialer.resumeWindow == Self.long)
    }

    /// One link is back after a long total outage; the other session gets a short time to resume too.
    @Test func aShorterWindowCountsFromNow() throws {
        var couple = try Couple()
        couple.dialer.setResumeWindow(Self.long, now: .start)
        couple.dialer.detach(now: .start)
        let later = Instant.start + .seconds(20)
        couple.dialer.setResumeWindow(Self.short, now: later)
        #expect(couple.dialer.nextTimer == later + Self.short)
        var event = couple.dialer.onTimer(now: later)
        #expect(event == nil)
        // Setting it again changes nothing.
        couple.dialer.setResumeWindow(Self.short, now: later + .seconds(1))
        // The other link was up only briefly, which must not extend the total wait.
        couple.dialer.setResumeWindow(Self.long, now: later + .seconds(2))
        #expect(couple.dialer.nextTimer == .start + Self.long)
        couple.dialer.setResumeWindow(Self.short, now: later + .seconds(2))
        event = couple.dialer.onTimer(now: later + .seconds(2) + Self.short)
        #expect(event == .resumeExpired)
    }

    @Test func aClientDoesNotObeyAServersWindow() throws {
        var couple = try Couple()
        couple.acceptor.send(.resumeWindow(ResumeWindow(milliseconds: 3_600_000)))
        try couple.exchange()
        #expect(couple.dialer.resumeWindow == SessionConfiguration().resumeWindow)
    }

    @Test func theSameIsNotSaidTwice() throws {
        var couple = try Couple()
        couple.dialer.setResumeWindow(Self.short, now: .start)
        try couple.exchange()
        couple.dialer.setResumeWindow(Self.short, now: .start)
        #expect(couple.dialer.controlQueued == 0)
    }
}
