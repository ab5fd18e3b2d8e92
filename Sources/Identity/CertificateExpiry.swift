import FoundationEssentials

/// When a certificate ends that links depend on. Links that stand outlive it, so nobody notices before one breaks.
package struct CertificateExpiry: Sendable, Equatable {
    /// Whose certificate it is.
    package enum Holder: String, Sendable {
        /// This process's, which shows it.
        case own
        /// An authority's, by which this process judges what others show.
        case authority
    }

    /// How far off the end is.
    package enum Stage: Sendable, Equatable {
        case distant, near, past
    }

    /// How long before the end it is near: 30 days.
    private static let notice = 30 * 86_400.0

    package let holder: Holder
    /// Where the certificate is kept.
    package let file: String
    /// Until then it is valid.
    package let date: Date

    package init(_ holder: Holder, file: String, date: Date) {
        self.holder = holder
        self.file = file
        self.date = date
    }

    package func stage(at now: Date) -> Stage {
        if now > date { return .past }
        return date.timeIntervalSince(now) <= Self.notice ? .near : .distant
    }

    /// What to do about it, in one line.
    package var hint: String {
        switch holder {
        case .own:
            "issue another with gotunnelctl pki issue, which overwrites none, put it in the place of this one and run gotunnelctl reload "
                + "(a key that systemd hands over needs systemctl restart)"
        case .authority:
            "make another with gotunnelctl pki init, add its ca.crt to this file on all servers and clients and reload them, "
                + "issue new certificates, then remove the old ca.crt"
        }
    }
}
