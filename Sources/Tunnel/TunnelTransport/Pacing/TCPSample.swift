import Support

/// A snapshot of TCP's measurements of the network path.
struct TCPSample {
    /// Smoothed.
    var roundTrip: Duration
    /// The minimum of the last five minutes: the best estimate of the round trip with empty queues.
    var shortestRoundTrip: Duration
    /// Bytes delivered since the connection was opened, including selectively acknowledged ones.
    var delivered: Int
    /// The maximum segment size, in bytes.
    var segment: Int
    /// The unit is bytes, not segments.
    var congestionWindow: Int
    /// Bytes received since the connection was opened.
    var received: Int = 0
    /// Segments that had to be retransmitted since then.
    var lost: Int = 0

    /// The highest rate that the congestion window allows, in bytes per second.
    var highestRate: Double {
        self.shortestRoundTrip > .zero ? Double(self.congestionWindow) / self.shortestRoundTrip.inSeconds : .infinity
    }
}
