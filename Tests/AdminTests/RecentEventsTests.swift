import Logging
import Synchronization
import Testing

@testable import AdminServer
@testable import Observability

@Suite struct RecentEventsTests {
    private final class LineCounter: LogSink {
        let count = Atomic(0)

        func write(_ line: [UInt8]) { count.add(1, ordering: .relaxed) }
    }

    private let events = RecentEvents()
    private let written = LineCounter()

    private func logger(_ level: Logger.Level) -> Logger {
        events.recording(Logger(label: "test") { _ in LineLogHandler(style: .text, level: SharedLogLevel(level), sink: written) })
    }

    @Test(arguments: [(Logger.Level.debug, 3), (.warning, 1)])
    func recordsFromInfoUpAtAnyLogLevel(level: Logger.Level, lines: Int) {
        var logger = logger(level)
        logger[metadataKey: "client"] = "w1"
        logger.debug("detail")
        logger.info("connected")
        logger.warning("refused", metadata: ["reason": "a\u{1b}b"])
        #expect(events.rows.map(\.message) == ["refused", "connected"])
        #expect(events.rows.first?.fields == ["client": "w1", "reason": "a?b"])
        let count = written.count.load(ordering: .relaxed)
        #expect(count == lines)
    }

    @Test func aFloodDisplacesOnlyItsOwnLevel() {
        let logger = logger(.critical)
        logger.notice("leadership changed")
        for number in 1...1_000 { logger.info("client \(number)") }
        #expect(events.rows.count == RecentEvents.perLevel + 1)
        #expect(events.rows.first?.message == "client 1000" && events.rows.last?.message == "leadership changed")
    }
}
