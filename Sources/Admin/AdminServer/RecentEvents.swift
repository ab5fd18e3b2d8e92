import AdminModel
import DequeModule
import Logging
import Support
import Synchronization

/// The latest log entries of a process, for `/v1/events`.
///
/// Each level has its own bound, so that a fleet that reconnects, or a port scan, does not displace the failover before it.
package final class RecentEvents: Sendable {
    static let perLevel = 200
    /// Long enough for the sentences about a configuration, which end with their advice.
    private static let longestText = 1_000

    private struct State {
        var lastID = 0
        var byLevel: [Logger.Level: Deque<EventRow>] = [:]
    }

    private let state = Mutex(State())

    package init() {}

    /// A logger that records its entries of level `info` and above here, whatever `log_level` lets `logger` write.
    package func recording(_ logger: Logger) -> Logger {
        Logger(label: logger.label) { _ in RecordingHandler(next: logger.handler, events: self) }
    }

    /// Newest first.
    var rows: [EventRow] { state.withLock { Array($0.byLevel.values.joined()) }.sorted { $0.id > $1.id } }

    fileprivate func record(_ level: Logger.Level, _ message: String, _ metadata: Logger.Metadata) {
        let message = PrintableText.clean(message, limit: Self.longestText)
        let fields = metadata.mapValues { PrintableText.clean($0.description, limit: Self.longestText) }
        state.withLock { state in
            state.lastID += 1
            if state.byLevel[level]?.count == Self.perLevel { state.byLevel[level]?.removeFirst() }
            state.byLevel[level, default: []].append(
                EventRow(id: state.lastID, time: .now(), level: level.rawValue, message: message, fields: fields))
        }
    }
}

private struct RecordingHandler: LogHandler {
    var next: any LogHandler
    let events: RecentEvents

    var logLevel: Logger.Level {
        get { min(next.logLevel, .info) }
        set { next.logLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { next.metadata }
        set { next.metadata = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { next[metadataKey: key] }
        set { next[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        if event.level >= next.logLevel { next.log(event: event) }
        guard event.level >= .info else { return }
        events.record(event.level, event.message.description, metadata.merging(event.metadata ?? [:]) { $1 })
    }
}
