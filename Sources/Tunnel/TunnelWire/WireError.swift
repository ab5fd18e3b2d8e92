/// A protocol violation by the peer. It always ends the link, and with it the session.
package struct WireError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: String, Sendable, CaseIterable {
        /// A frame type that is critical and not known here.
        case unknownFrame = "unknown_frame"
        /// A length above its bound.
        case tooLong = "too_long"
        /// A payload that ends before its fields do, or holds a value outside its range.
        case malformed
        /// A frame that is legal, but not in this state, on this stream or in this direction.
        case unexpected
        /// An impossible count of received bytes.
        case impossibleCount = "impossible_count"
        /// More data than the credit that was given.
        case creditExceeded = "credit_exceeded"
        /// More unacknowledged control frames than a session may hold.
        case controlFlood = "control_flood"
    }

    package var kind: Kind
    package var detail: String

    package init(_ kind: Kind, _ detail: String) {
        self.kind = kind
        self.detail = WireText.clean(detail)
    }

    package var description: String { "\(self.kind.rawValue): \(self.detail)" }
}
