import ClusterAPI
import Identity
import NIOCore
import Support
import TunnelWire

/// The kinds of the cluster's records that enrolment uses. A record's key is `KIND/NAME`.
package enum RecordKind: String, CaseIterable, Sendable {
    /// An `InvitationRecord`, named by its id.
    case invitation
    /// The `MachineRecord` of an enrolled worker.
    case worker
    /// The `MachineRecord` of a controller that has joined and is not a voter yet.
    case controller

    package func key(_ name: String) -> String { "\(self.rawValue)/\(name)" }

    /// Nil if the key is of another kind.
    package func name(in key: String) -> String? {
        key.hasPrefix(self.key("")) ? String(key.dropFirst(self.rawValue.count + 1)) : nil
    }
}

/// A machine's credential. Bytes after the last field of a record are ignored, so that later versions can append fields.
package struct MachineRecord: Equatable, Sendable {
    package var key: AuthenticationKey
    package var since: Timestamp

    package init(key: AuthenticationKey, since: Timestamp) {
        self.key = key
        self.since = since
    }

    package init?(_ bytes: [UInt8]?) {
        var buffer = ByteBuffer(bytes: bytes ?? [])
        guard let key = try? buffer.readKey(), let since = try? buffer.readTimestamp() else { return nil }
        self.init(key: key, since: since)
    }

    package var bytes: [UInt8] {
        var buffer = ByteBuffer()
        buffer.writeKey(self.key)
        buffer.writeTimestamp(self.since)
        return Array(buffer.readableBytesView)
    }
}

package struct InvitationRecord: Equatable, Sendable {
    package var terms: InvitationTerms
    package var key: AuthenticationKey
    package var usesLeft: UInt32
    /// It may take a name that is enrolled, or is a voter's.
    package var replaces: Bool

    package init(terms: InvitationTerms, key: AuthenticationKey, usesLeft: UInt32, replaces: Bool) {
        self.terms = terms
        self.key = key
        self.usesLeft = usesLeft
        self.replaces = replaces
    }

    package init?(_ bytes: [UInt8]?) {
        var buffer = ByteBuffer(bytes: bytes ?? [])
        guard let terms = try? InvitationTerms(reading: &buffer), let key = try? buffer.readKey(),
            let (uses, flags) = buffer.readMultipleIntegers(as: (UInt32, UInt8).self)
        else { return nil }
        self.init(terms: terms, key: key, usesLeft: uses, replaces: flags & 1 != 0)
    }

    package var bytes: [UInt8] {
        var buffer = ByteBuffer()
        self.terms.write(into: &buffer)
        buffer.writeKey(self.key)
        buffer.writeMultipleIntegers(self.usesLeft, UInt8(self.replaces ? 1 : 0))
        return Array(buffer.readableBytesView)
    }

    package func isOpen(at now: Timestamp) -> Bool { self.usesLeft > 0 && now < self.terms.expires }
}

extension Records {
    package func worker(_ name: String) -> MachineRecord? { MachineRecord(self[RecordKind.worker.key(name)]) }

    package func invitation(_ id: String) -> InvitationRecord? { InvitationRecord(self[RecordKind.invitation.key(id)]) }

    /// Sorted.
    package func names(of kind: RecordKind) -> [String] { self.keys.compactMap(kind.name).sorted() }
}
