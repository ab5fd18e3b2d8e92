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
}
