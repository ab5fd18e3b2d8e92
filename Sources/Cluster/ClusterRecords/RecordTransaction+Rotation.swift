import ClusterAPI
import NIOCore

/// The records that a rotation of the cluster secret needs. The secret itself is never among them: a removed server can read
/// them until it is locked out.
extension RecordTransaction {
    private static let generationKey = "rotation/generation"
    fileprivate static let dueKey = "rotation/due"

    /// A controller that knows the secret is being removed.
    package mutating func requireRotation(without controller: String) {
        self.write(Self.dueKey, Array(controller.utf8))
        let departed: String = RecordKind.departed.key(controller)
        if self.read(departed) == nil { self.write(departed, [0]) }
    }

    /// - Parameter controller: the value of `rotationIsDue` when the rotation began. A later removal needs another.
    package mutating func completeRotation(without controller: String) {
        if self.read(Self.dueKey) == Array(controller.utf8) { self.write(Self.dueKey, nil) }
    }

    package mutating func publish(_ key: ServerKeyRecord, of server: String) {
        self.write(RecordKind.server.key(server), key.bytes)
    }

    package mutating func retire(secrets digests: [String]) {
        for digest in digests.prefix(Self.batchLimit) { self.write(RecordKind.retired.key(digest), [1]) }
    }

    /// Numbers a new rotation, so that of two concurrent ones every server follows the same.
    /// - Parameter known: the latest generation that this server has taken part in, which outlasts a loss of the records.
    package mutating func beginRotation(after known: UInt32) -> UInt32 {
        var stored = ByteBuffer(bytes: self.read(Self.generationKey) ?? [])
        let generation = UInt32(clamping: UInt64(max(stored.readInteger(as: UInt32.self) ?? 0, known)) + 1)
        self.write(Self.generationKey, Array(ByteBuffer(integer: generation).readableBytesView))
        return generation
    }

    /// Deletes the controllers' invitations, and the records of servers that are not among `members`.
    /// - Returns: false if it has to be repeated, because more are left.
    package mutating func forgetControllers(except members: Set<String>) -> Bool {
        guard self.deleteInvitations(where: { $0.terms.role == .controller }).isComplete else { return false }
        let keys = [RecordKind.controller, .server].flatMap { kind in
            self.records.names(of: kind).filter { !members.contains($0) }.map(kind.key)
        }
        let room = self.room
        for key in keys.prefix(room) { self.write(key, nil) }
        return keys.count <= room
    }
}

extension Records {
    /// The last controller that was removed and still knows the cluster secret; nil if there is none.
    package var rotationIsDue: String? { self[RecordTransaction.dueKey].map { String(decoding: $0, as: UTF8.self) } }
}
