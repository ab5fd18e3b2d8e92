import Logging
import Observability
import Settings
import Systemd

/// Sets up a daemon's log: lines on standard error, or structured journal entries.
enum DaemonLog {
    /// Call once. Returns the journal writer, which must be flushed before exit; nil when logging to standard error.
    static func bootstrap(_ settings: LogSettings) -> JournalWriter? {
        let level = settings.level.loggerLevel
        let format = LineFormat(rawValue: settings.format.rawValue) ?? .auto
        guard format == .auto || format == .journal, Journal.isStandardError else {
            LogSetup.bootstrap(format: format, level: level)
            return nil
        }
        let writer = JournalWriter()
        LogSetup.bootstrap(level: level) { label, level, provider in
            JournalLogHandler(label: label, sink: writer, level: level, metadataProvider: provider)
        }
        return writer
    }
}
