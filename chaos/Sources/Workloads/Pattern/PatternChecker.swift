import NIOCore

/// Verifies a pattern as it arrives, in pieces of any size. After the first wrong byte it only collects what follows, from which
/// `mismatch` infers what happened.
struct PatternChecker {
    private enum State {
        case pattern
        /// The bytes of the trailer so far.
        case trailer([UInt8])
        case ended
        /// `following` starts at the first wrong byte.
        case failed(PatternMismatch.Symptom, following: [UInt8])
    }

    private let pattern: Pattern
    private var state = State.pattern
    /// Everything before this offset is verified.
    private(set) var offset: UInt64

    init(_ pattern: Pattern, from offset: UInt64 = 0) {
        self.pattern = pattern
        self.offset = offset
    }

    /// Whether the trailer has arrived and confirms the length.
    var hasEnded: Bool { if case .ended = self.state { true } else { false } }
    var hasFailed: Bool { if case .failed = self.state { true } else { false } }

    /// Whether more bytes could improve the diagnosis of a failure.
    var wantsMoreEvidence: Bool {
        guard case .failed(let symptom, let following) = self.state else { return false }
        return symptom.isWrongByte && following.count < PatternDamage.window
    }

    /// Nil while everything is intact. The diagnosis is expensive, so read this once.
    var mismatch: PatternMismatch? {
        guard case .failed(let symptom, let following) = self.state else { return nil }
        let damage: PatternDamage =
            switch symptom {
            case .byte, .trailer: .diagnose(following, at: self.offset, of: self.pattern)
            case .length(let sent) where sent > self.offset: .lost(sent - self.offset)
            case .length(let sent): .duplicated(self.offset - sent)
            case .truncated: .lost(nil)
            case .excess: .unknown
            }
        return PatternMismatch(offset: self.offset, symptom: symptom, damage: damage)
    }

    mutating func read(_ bytes: ByteBuffer) {
        var bytes = bytes
        while bytes.readableBytes > 0 {
            switch self.state {
            case .pattern: self.readPattern(&bytes)
            case .trailer(let begun): self.readTrailer(begun, &bytes)
            case .ended: self.state = .failed(.excess, following: [])
            case .failed(let symptom, let following):
                let room = max(0, PatternDamage.window - following.count)
                if room > 0 { self.state = .failed(symptom, following: following + bytes.readableBytesView.prefix(room)) }
                return
            }
        }
    }

    /// Call this when the transport reports a clean end, such as a complete HTTP body: the trailer must have arrived by then.
    mutating func expectEnd() {
        if !self.hasEnded, !self.hasFailed { self.state = .failed(.truncated, following: []) }
    }

    /// Consumes the whole words that match, then one byte of a word that is split or wrong.
    private mutating func readPattern(_ bytes: inout ByteBuffer) {
        bytes.readWithUnsafeReadableBytes { raw in
            var position = 0
            while self.offset % 8 == 0, raw.count - position >= Pattern.wordSize,
                raw.loadUnaligned(fromByteOffset: position, as: UInt64.self).bigEndian == self.pattern.word(self.offset / 8)
            {
                position += Pattern.wordSize
                self.offset += 8
            }
            return position
        }
        guard let found = bytes.readInteger(as: UInt8.self) else { return }
        let expected = UInt8(truncatingIfNeeded: self.pattern.word(self.offset / 8) >> (56 - 8 * (self.offset % 8)))
        if found == expected {
            self.offset += 1
        } else if self.offset % 8 == 0, found == Pattern.trailerMark[0] {
            self.state = .trailer([found])
        } else {
            self.state = .failed(.byte(expected: expected, found: found), following: [found])
        }
    }

    private mutating func readTrailer(_ begun: [UInt8], _ bytes: inout ByteBuffer) {
        let mark = Pattern.trailerMark
        let trailer = begun + (bytes.readBytes(length: min(bytes.readableBytes, Pattern.trailerSize - begun.count)) ?? [])
        if !trailer.prefix(mark.count).elementsEqual(mark.prefix(trailer.count)) {
            self.state = .failed(.trailer, following: trailer)
        } else if trailer.count < Pattern.trailerSize {
            self.state = .trailer(trailer)
        } else {
            let sent = trailer.dropFirst(mark.count).reduce(0) { $0 << 8 | UInt64($1) }
            self.state = sent == self.offset ? .ended : .failed(.length(sent: sent), following: [])
        }
    }
}

/// Where and how received data differs from its pattern.
struct PatternMismatch: Equatable, CustomStringConvertible {
    enum Symptom: Equatable {
        case byte(expected: UInt8, found: UInt8)
        /// What began like the trailer is not one.
        case trailer
        /// Bytes follow the trailer.
        case excess
        /// The trailer states a different length.
        case length(sent: UInt64)
        /// The transport ended cleanly before the trailer.
        case truncated

        fileprivate var isWrongByte: Bool {
            switch self {
            case .byte, .trailer: true
            case .excess, .length, .truncated: false
            }
        }
    }

    /// The number of bytes that were intact.
    let offset: UInt64
    let symptom: Symptom
    let damage: PatternDamage

    var description: String {
        switch self.symptom {
        case .byte(let expected, let found): "byte \(self.offset) is \(found) instead of \(expected)"
        case .trailer: "the pattern breaks off at byte \(self.offset)"
        case .excess: "data follows the trailer at byte \(self.offset)"
        case .length(let sent): "ended at byte \(self.offset), but \(sent) were sent"
        case .truncated: "ended at byte \(self.offset) without a trailer"
        }
    }

    var integrityError: IntegrityError { IntegrityError(harm: self.damage.harm, why: self.description) }
}
