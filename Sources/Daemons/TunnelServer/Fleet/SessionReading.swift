/// What has happened to the clients of one event loop since the `FleetMonitor` last asked.
struct SessionReading: Sendable {
    /// With a shared token, short sessions can bring any number of names. The next sweep finds the live ones beyond it.
    private static let limit: Int = 100_000

    private(set) var names: Set<String> = []
    /// The samples of ended sessions come first.
    var samples: [SessionSample] = []
    /// The ephemeral workers whose link this server has refused, or whose session it has ended.
    var turnedAway: Set<String> = []

    mutating func note(_ name: String) { if self.names.count < Self.limit { self.names.insert(name) } }

    mutating func note(ended sample: SessionSample) {
        self.note(sample.name)
        if self.samples.count < Self.limit { self.samples.append(sample) }
    }
}
