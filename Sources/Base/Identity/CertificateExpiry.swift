import FoundationEssentials

/// The expiry of a certificate that links depend on. Established links outlive it, so it would go unnoticed until one breaks.
package struct CertificateExpiry: Sendable, Equatable {
    package enum Holder: String, Sendable {
        /// The certificate that this process presents.
        case own
        /// A CA certificate that this process verifies others against.
        case authority
    }

    package enum Stage: Sendable, Equatable {
        case distant, near, past
    }

    /// How long before expiry the stage is `near`: 30 days.
    private static let notice = 30 * 86_400.0

    package let holder: Holder
    package let file: String
    /// The end of its validity.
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

    /// How to renew it, in one line.
    package var hint: String {
        switch holder {
        case .own:
            "issue another with gotunnelctl pki issue (it never overwrites), replace this file and run gotunnelctl reload "
                + "(a key loaded as a systemd credential needs systemctl restart)"
        case .authority:
            "create a new CA with gotunnelctl pki init, add its ca.crt to this file on all servers and clients and reload them, "
                + "issue new certificates, then remove the old ca.crt"
        }
    }
}
