import Support

/// The sending rates of a worker's busy links, which all leave by one line. Sans-IO.
///
/// Each link's measurement finds the others' queues as a foreign delay. If all of them competed for that queue as with a neighbour,
/// they would fill it: three uploads on 20 Mbit/s then raise a round trip of 35 ms to 500.
struct UplinkRates {
    /// A link that has ended no round for this long is idle or gone.
    private static let lifetime: Duration = .seconds(2)

    private var rates: [ObjectIdentifier: (bytesPerSecond: Double, time: Instant)] = [:]

    /// Notes the rate of one link's round, and returns the sum of the other links' rates.
    mutating func others(beside link: ObjectIdentifier, at rate: Double, now: Instant) -> Double {
        self.rates = self.rates.filter { $0.key != link && now - $0.value.time < Self.lifetime }
        let sum: Double = self.rates.values.reduce(0) { $0 + $1.bytesPerSecond }
        self.rates[link] = (rate, now)
        return sum
    }
}
