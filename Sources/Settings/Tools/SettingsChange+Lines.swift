extension SettingsChange {
    /// One line per changed key, saying whether the change was applied.
    package var lines: [String] {
        self.live.map { "\($0): changed, applied" } + self.needsRestart.map { "\($0): changed, needs a restart" }
    }
}
