import Identity
import Support

/// A certificate or token that stops working on a date.
struct Expiry: Sendable {
    var subject: String
    var date: Timestamp
    /// When it was issued, if that is known.
    var start: Timestamp?
    var remedy: String
}

extension Expiry {
    init(_ certificate: CertificateExpiry) {
        self.init(
            subject: certificate.file, date: Timestamp(seconds: certificate.date.timeIntervalSince1970), remedy: certificate.hint)
    }
}

extension Timestamp {
    /// From Unix time, which may come from a damaged file.
    init(seconds: Double) { self.init(milliseconds: Int64(max(0, min(seconds, 253_402_300_799)) * 1_000)) }
}
