import Support
import Synchronization
import Testing

@Suite struct SerialQueueTests {
    private final class Steps: Sendable {
        let done = Mutex<[Int]>([])

        func note(_ step: Int) { self.done.withLock { $0.append(step) } }
    }

    /// The first reload waits, for example for DNS, while the file is fixed and reloaded again.
    @Test func theLastOneAskedForHasTheLastWord() async throws {
        let queue = SerialQueue()
        let steps = Steps()
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let (begun, beginning) = AsyncStream.makeStream(of: Void.self)
        let first = Task {
            await queue.run { @Sendable in
                beginning.finish()
                for await _ in gate {}
                steps.note(1)
                return ["one"]
            }
        }
        for await _ in begun {}
        async let second = queue.run { @Sendable in
            steps.note(2)
            return ["two"]
        }
        // The first caller has given up, but its reload still finishes first.
        first.cancel()
        opening.finish()
        #expect(await second == ["two"])
        #expect(steps.done.withLock { $0 } == [1, 2])
    }

    @Test func aFailureIsItsOwn() async throws {
        struct Bad: Error {}
        let queue = SerialQueue()
        await #expect(throws: Bad.self) { try await queue.run { throw Bad() } }
        #expect(await queue.run { ["fine"] } == ["fine"])
    }
}
