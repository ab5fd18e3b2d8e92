import Settings

/// Schedules the health checks of all services. Sans-IO.
struct CheckTimes {
    private var due: [String: ContinuousClock.Instant] = [:]
    private var underWay: Set<String> = []

    /// The longest polling interval: a reload may add services.
    private static let longest = Duration.seconds(1)
    /// The polling interval while a check is running, which may be due again as soon as it ends.
    private static let short = Duration.milliseconds(50)

    /// The names of the services to check now, and when to poll again.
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

    mutating func checked(_ service: String) { self.underWay.remove(service) }
}
