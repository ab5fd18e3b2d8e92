import Daemon
import FoundationEssentials
import Glibc
import Logging
import NIOCore
import StateFiles
import Support
import Synchronization
import TunnelWire

/// `direct-links.json` in the state directory, with which a client that restarts during an outage finds its neighbours again. It
/// exists while direct links are on.
final class IntroductionFile: Sendable {
    private struct Document: VersionedDocument, Equatable {
        var version: Int = 1
        /// A cloned disk must not answer for the original.
        var worker: String
        /// When a server last confirmed them, in hours since 1970, which spares the disk.
        var confirmedHour: Int64
        /// The payload of an INTRODUCTIONS frame.
        var introductions: Data

        var isValid: Bool { (0..<1 << 24).contains(self.confirmedHour) }
    }

    private let worker: String
    private let file: VersionedFile<Document>?
    private let writer: StateWriter?
    private let logger: Logger
    private let document = Live<Document?>(nil)
    private let confirmedHour = Mutex<Int64>(0)

    /// - Parameter directory: nil stores nothing.
    init(directory: String?, worker: String, logger: Logger) {
        self.worker = worker
        self.logger = logger
        self.file = directory.map { VersionedFile("direct-links.json", in: $0) }
        self.writer = self.file.map { [document] file in
            StateWriter("the introductions for direct links", logger: logger) {
                if let current = document.current { try file.save(current) } else { unlink(file.path) }
            }
        }
    }

    /// The time since a server last confirmed the introductions.
    var age: Duration { .seconds(Timestamp.now().wholeSeconds - 3_600 * self.confirmedHour.withLock { $0 }) }

    func confirm() { self.confirmedHour.withLock { $0 = Timestamp.now().wholeSeconds / 3_600 } }

    /// Nil if there are none to use. The servers know all that it holds, so a damaged file is no error.
    func load() -> Introductions? {
        do {
            guard let stored = try self.file?.load(mayBeEmpty: true, hint: "it will be replaced") else { return nil }
            self.document.replace(with: stored)
            self.confirmedHour.withLock { $0 = stored.confirmedHour }
            var payload = ByteBuffer(bytes: stored.introductions)
            return stored.worker == self.worker && self.age < PairTable.lifetime
                ? try Introductions(reading: &payload) : nil
        } catch {
            self.logger.warning("cannot load the introductions for direct links", metadata: ["reason": "\(error)"])
            return nil
        }
    }

    /// Writes in the background. Nil removes the file.
    func save(_ introductions: Introductions?) {
        let new: Document? = introductions.map {
            let payload: ByteBuffer = $0.payload()
            return Document(
                worker: self.worker, confirmedHour: self.confirmedHour.withLock { $0 },
                introductions: Data(payload.readableBytesView))
        }
        guard new != self.document.current else { return }
        self.document.replace(with: new)
        self.writer?.schedule()
    }

    func close(within limit: Double?) async { await self.writer?.close(within: limit) }
}
