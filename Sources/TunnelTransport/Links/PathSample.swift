import Support

/// What TCP has measured of the way to the other end, at one moment.
struct PathSample {
    /// Smoothed.
    var roundTrip: Duration
    /// Of the last five minutes: the round trip with empty queues, as far as anybody knows.
    var shortestRoundTrip: Duration
    /// Bytes that have arrived since the connection was made, those behind a lost segment included.
    var delivered: Int
    /// What a full packet carries, in bytes.
    var segment: Int
    /// What TCP may have under way, in bytes.
    var congestionWindow: Int

    /// The most that TCP can send at present, in bytes a second.
    var highestRate: Double {
        self.shortestRoundTrip > .zero ? Double(self.congestionWindow) / self.shortestRoundTrip.inSeconds : .infinity
    }
}
