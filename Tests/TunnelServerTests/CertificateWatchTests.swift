import Daemon
import Foundation
import Identity
import Logging
import Synchronization
import Systemd
import Testing

/// What a daemon logs about expiring certificates.
@Suite struct CertificateWatchTests {
    private final class Collector: JournalSink {
        private let entries = Mutex<[JournalEntry]>([])

        func write(_ entry: JournalEntry) { self.entries.withLock { $0.append(entry) } }

        var all: [JournalEntry] { self.entries.withLock { $0 } }
    }

    private static let day = 86_400.0
    private let log = Collector()
    private let now = Date()

    private func expiry(in days: Double) -> CertificateExpiry {
        CertificateExpiry(.own, file: "client.crt", date: self.now.addingTimeInterval(days * Self.day))
    }

    private func watch(_ expiry: CertificateExpiry, interval: Duration = .seconds(3_600)) -> CertificateWatch {
        let log = self.log
        let logger = Logger(label: "test") { JournalLogHandler(label: $0, sink: log, level: { .info }) }
        return CertificateWatch([expiry], interval: interval, logger: logger)
    }

    @Test func itWarnsWhileThereIsTimeAndThenComplains() {
        let watch = self.watch(self.expiry(in: 31))
        watch.report(at: self.now)
        #expect(self.log.all.isEmpty)
        watch.report(at: self.now.addingTimeInterval(2 * Self.day))
        watch.report(at: self.now.addingTimeInterval(32 * Self.day))
        #expect(self.log.all.map(\.priority) == [.warning, .error])
        #expect(self.log.all.allSatisfy { $0.id == JournalEvent.certificateEnds.id })
        #expect(self.log.all.allSatisfy { $0.message.contains("file=client.crt mend=\"issue another") })
    }

    @Test func aReloadSaysItAtOnce() {
        let watch = self.watch(self.expiry(in: 100))
        watch.replace([self.expiry(in: 10)])
        #expect(self.log.all.map(\.priority) == [.warning])
    }

    @Test(.timeLimit(.minutes(10)))
    func itIsSaidAgainAfterEachInterval() async throws {
        let watch = self.watch(self.expiry(in: 10), interval: .milliseconds(1))
        let running = Task { try await watch.run() }
        while self.log.all.count < 3 { try await Task.sleep(for: .milliseconds(1)) }
        running.cancel()
        try await running.value
    }
}
