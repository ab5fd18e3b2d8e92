import NIOCore

// Observations are in seconds. The result files of `traffic` are in milliseconds, rounded to microseconds to keep them small.

extension TimeAmount {
    init(seconds: Double) { self = .nanoseconds(Int64(seconds * 1e9)) }

    var inSeconds: Double { Double(self.nanoseconds) / 1e9 }
    var inMilliseconds: Double { (Double(self.nanoseconds) / 1e3).rounded() / 1e3 }
}

extension NIODeadline {
    /// CLOCK_MONOTONIC, which all processes of a host share.
    var inSeconds: Double { (self - .uptimeNanoseconds(0)).inSeconds }
    var inMilliseconds: Double { (self - .uptimeNanoseconds(0)).inMilliseconds }
}
