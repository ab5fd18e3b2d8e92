import Testing
import Timing
import TunnelWire

@testable import TunnelSession

@Suite struct DialogueTests {
    /// After messages that go out `gap` apart on these streams, each of them answered: whether a dialogue goes on.
    private func isDialogue(on streams: [StreamID], gap: Duration = .microseconds(100)) -> Bool {
        var (dialogue, now) = (Dialogue(), Moment.start)
        for stream in streams {
            now = now + gap
            dialogue.sent(on: stream, now: now)
            dialogue.received(on: stream, isSmall: true)
        }
        return dialogue.isGoingOn(now: now)
    }

    @Test func itTakesTwoTurns() {
        #expect(!self.isDialogue(on: [1]))
        #expect(self.isDialogue(on: [1, 1]))
    }

    @Test func slowTurnsMakeNone() {
        #expect(self.isDialogue(on: [1, 1, 1], gap: .microseconds(499)))
        #expect(!self.isDialogue(on: [1, 1, 1], gap: .microseconds(500)))
    }

    @Test func manyStreamsThatAskOnceMakeNone() { #expect(!self.isDialogue(on: [1, 3, 5, 7, 9, 11, 13, 15])) }

    @Test func anotherStreamDoesNotDisturbIt() { #expect(self.isDialogue(on: [1, 3, 1, 5])) }

    @Test func whatComesOnAnotherStreamIsNoAnswer() {
        var dialogue = Dialogue()
        let later = Moment.start + .microseconds(100)
        dialogue.sent(on: 1, now: .start)
        dialogue.received(on: 3, isSmall: true)
        dialogue.sent(on: 1, now: later)
        #expect(!dialogue.isGoingOn(now: later))
    }

    @Test func itEndsWithoutAWord() {
        var dialogue = Dialogue()
        dialogue.sent(on: 1, now: .start)
        dialogue.received(on: 1, isSmall: true)
        dialogue.sent(on: 1, now: .start + .microseconds(100))
        #expect(dialogue.isGoingOn(now: .start + .microseconds(599)))
        #expect(!dialogue.isGoingOn(now: .start + .microseconds(600)))
    }
}
