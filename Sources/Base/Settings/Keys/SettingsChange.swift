import Support

/// What a reload would change: the key paths that can be applied while running, and those that need a restart.
///
/// A secret or certificate file whose contents changed while its path did not is not seen here: a reload reads them again
/// in any case.
package struct SettingsChange: Sendable, Equatable {
    /// Key paths to apply now, in the order of the table of keys.
    package private(set) var live: [String] = []
    /// Key paths that keep their old value until a restart.
    package private(set) var needsRestart: [String] = []

    /// The entries that the applied keys have lost.
    private var removals: [String] = []

    package var isEmpty: Bool { live.isEmpty && needsRestart.isEmpty }

    /// One line per changed key, saying whether the change was applied.
    package var lines: [String] {
        self.live.map { "\($0): changed, applied" } + self.needsRestart.map { "\($0): changed, needs a restart" } + self.removals
    }

    /// Adds keys whose files have new contents that were applied.
    package mutating func addContents(of keys: [String]) { live += keys.filter { !live.contains($0) } }

    package static func between<Settings: KeyedSettings>(_ running: Settings, _ wanted: Settings) -> SettingsChange {
        reload(running, wanted).change
    }

    /// The report and the settings come from one pass over the table, so "applied" is said only of what was copied.
    fileprivate static func reload<Settings: KeyedSettings>(
        _ running: Settings, _ wanted: Settings
    ) -> (settings: Settings, change: SettingsChange) {
        var settings = running
        var change = SettingsChange()
        for key in Settings.keys where key.differs(settings, wanted) {
            let path = "\(Settings.role.rawValue).\(key.path)"
            switch key.effect {
            case .restart: change.needsRestart.append(path)
            case .liveUnless(let waits) where waits(running, wanted): change.needsRestart.append(path)
            case .live, .liveUnless:
                key.copy(&settings, wanted)
                change.live.append(path)
            }
        }
        for ((path, before), (_, after)) in zip(running.entryNames, settings.entryNames) {
            let removed: [String] = Set(before).subtracting(after).sorted()
            guard !removed.isEmpty else { continue }
            change.removals.append("\(Settings.role.rawValue).\(path): removed \(PrintableText.list(removed, limit: 20))")
        }
        return (settings, change)
    }
}

extension KeyedSettings {
    /// Returns these settings, but with the values of `running` for the keys whose change needs a restart.
    package func keeping(_ running: Self) -> Self {
        var settings = SettingsChange.reload(running, self).settings
        // While a change of CA waits for a restart, new denials apply at once and none is lifted.
        if let wanted = self.certificateRules, let kept = settings.certificateRules, kept != wanted {
            settings.certificateRules = kept.addingDenials(of: wanted)
        }
        return settings
    }
}
