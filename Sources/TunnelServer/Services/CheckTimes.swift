import Settings

/// When each service is to be checked. Time is an argument.
struct CheckTimes {
    private var due: [String: ContinuousClock.Instant] = [:]
    private var underWay: Set<String> = []

    /// The longest time between two looks: a reload may bring new services.
    private static let longest = Duration.seconds(1)
    /// The same while a check is under way, which may be due again when it ends.
    private static let short = Duration.milliseconds(50)

    /// The services to check now, by name, and when to look again.
    mutating func look(
        at services: [ServiceSettings], now: ContinuousClock.Instant
    ) -> (due: Set<String>, next: ContinuousClock.Instant) {
        let names = Set(services.map(\.name))
        self.due = self.due.filter { names.contains($0.key) }
        var found: Set<String> = []
        for service in services where !self.underWay.contains(service.name) {
            // Also when a reload has shortened the interval.
            let isDue = self.due[service.name].map { $0 <= now || $0 > now + service.health.interval } ?? true
            guard isDue else { continue }
            self.due[service.name] = now + service.health.interval
            found.insert(service.name)
        }
        self.underWay.formUnion(found)
        let latest = now + (self.underWay.isEmpty ? Self.longest : Self.short)
        let waiting = self.due.filter { !self.underWay.contains($0.key) }.values
        return (found, min(latest, waiting.min() ?? latest))
    }

    /// The check of a service is over.
    mutating func checked(_ service: String) { self.underWay.remove(service) }
}
