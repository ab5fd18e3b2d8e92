import NIOCore
import Testing
import TunnelWire

@testable import TunnelSession

/// Invalid records with valid checksums, as a bug or an attacker would write them.
@Suite struct FrozenSessionDecoderTests {
    private static let wrong = "cannot restore a session, its streams are reset: its record of kind "

    private static func records(_ frozen: FrozenSession = .rich()) -> [HandoffRecord] { Array(FrozenSessionEncoder(frozen)) }

    /// The error for the first record that the decoder rejects; nil if it accepts all.
    private func refusal(_ records: [HandoffRecord], _ decoder: inout FrozenSessionDecoder) -> String? {
        for record in records {
            do throws(ThawError) {
                _ = try decoder.take(record)
            } catch {
                return error.description
            }
        }
        return nil
    }

    private func refusal(_ records: [HandoffRecord]) -> String? {
        var decoder = FrozenSessionDecoder()
        return self.refusal(records, &decoder)
    }

    @Test func order() {
        let records = Self.records()
        #expect(self.refusal(records) == nil)
        #expect(self.refusal(Array(records.dropFirst())) == Self.wrong + "0x102 is invalid: it belongs to no session")
        #expect(self.refusal(records + [records[1]]) == Self.wrong + "0x102 is invalid: it belongs to no session")
        #expect(self.refusal([records[0], records[0]]) == Self.wrong + "0x101 is invalid: it begins inside another session")
        let foreign = HandoffRecord(HandoffKind(rawValue: 0x0201), ByteBuffer())
        #expect(self.refusal([records[0], foreign]) == Self.wrong + "0x201 is invalid: it is not part of a session")
    }

    /// An error resets the decoder.
    @Test func nextSessionAfterAnError() throws {
        var decoder = FrozenSessionDecoder()
        let records = Self.records()
        #expect(self.refusal([records[0], records[0]], &decoder) != nil)
        #expect(!decoder.isPending)
        #expect(self.refusal(Array(records.dropLast()), &decoder) == nil)
        #expect(decoder.isPending)
        let last = try #require(records.last)
        #expect(try decoder.take(last)?.normalised == FrozenSession.rich().normalised)
        #expect(!decoder.isPending)
    }

    /// A record may grow at its end, never shrink.
    @Test func fixedRecordsCutShortAndLonger() throws {
        for kind in [HandoffKind.session, .sessionEnd] {
            var records = Self.records()
            let place = try #require(records.firstIndex { $0.kind == kind })
            let whole = records[place].payload
            for length in 0..<whole.readableBytes {
                records[place].payload = try #require(whole.getSlice(at: whole.readerIndex, length: length))
                #expect(
                    self.refusal(records)?.hasPrefix(Self.wrong + "0x\(kind) is invalid: ") == true, "\(kind), \(length) bytes")
            }
            records[place].payload = whole
            records[place].payload.writeString("a later version knows what this means")
            #expect(self.refusal(records) == nil)
        }
    }

    @Test func listsCutShort() throws {
        for (kind, says) in [
            (HandoffKind.replay, ["a frame's header is truncated", "a frame is truncated"]),
            (.control, ["a frame's header is truncated", "a frame is truncated"]),
            (.streams, ["length of a stream is missing", "a stream is truncated"]),
            (
                .queued,
                ["stream of queued bytes is missing", "length of queued bytes is missing", "bytes of stream 2 are truncated"]
            ),
        ] {
            var records = Self.records()
            let place = try #require(records.firstIndex { $0.kind == kind })
            let whole = records[place].payload
            for length in 1..<min(whole.readableBytes, 400) {
                records[place].payload = try #require(whole.getSlice(at: whole.readerIndex, length: length))
                let refusal = try #require(self.refusal(records), "\(kind), \(length) bytes")
                // If the cut falls between two entries, the totals at the end do not match.
                let known = says.map { Self.wrong + "0x\(kind) is invalid: " + $0 }
                let later = ["0x106 is invalid: ", "0x105 is invalid: bytes for unknown stream "].map { Self.wrong + $0 }
                #expect(known.contains(refusal) || later.contains(where: refusal.hasPrefix), "\(kind), \(length) bytes")
            }
        }
    }

    @Test func entriesOfStreams() throws {
        func refusal(_ entry: [UInt8]) -> String? {
            let start = [Self.records()[0]]
            return self.refusal(start + [HandoffRecord(.streams, ByteBuffer(bytes: [0, UInt8(entry.count)] + entry))])
        }
        let entry: [UInt8] = [0, 0, 0, 1, 4, 0] + [UInt8](repeating: 0, count: 16)
        #expect(refusal(entry) == nil)
        #expect(refusal(entry + [1, 2, 3]) == nil, "a later version may say more")
        for length in 0..<entry.count { #expect(refusal(Array(entry.prefix(length)))?.hasSuffix(" is missing") == true) }
        for phase in [0, 5, 255] as [UInt8] {
            var changed = entry
            changed[4] = phase
            #expect(refusal(changed) == Self.wrong + "0x104 is invalid: phase \(phase) of stream 1")
        }
    }

    @Test func sides() {
        for side in [0, 3, 255] as [UInt8] {
            var record = Self.records()[0]
            record.payload.setInteger(side, at: record.payload.readerIndex)
            #expect(self.refusal([record]) == Self.wrong + "0x101 is invalid: side \(side)")
        }
    }

    @Test func queuedBytesOfNobody() {
        func refusal(_ id: StreamID, length: UInt32, bytes: Int) -> String? {
            var payload = ByteBuffer()
            payload.writeInteger(id)
            payload.writeInteger(length)
            payload.writeRepeatingByte(1, count: bytes)
            return self.refusal(
                Self.records().filter { [.session, .streams].contains($0.kind) } + [HandoffRecord(.queued, payload)])
        }
        #expect(refusal(2, length: 3, bytes: 3) == nil)
        #expect(refusal(77, length: 3, bytes: 3) == Self.wrong + "0x105 is invalid: bytes for unknown stream 77")
        for length in [0, 4, .max] as [UInt32] {
            #expect(refusal(2, length: length, bytes: 3) == Self.wrong + "0x105 is invalid: bytes of stream 2 are truncated")
        }
    }

    /// A session with a missing record is rejected.
    @Test func recordsLeftOut() throws {
        let says: [(HandoffKind, String)] = [
            (.replay, "expected 4 unacknowledged frames, found 0"), (.control, "expected 4 control frames, found 0"),
            (.queued, "expected 70022 queued bytes, found 0"),
        ]
        for (kind, text) in says {
            #expect(self.refusal(Self.records().filter { $0.kind != kind }) == Self.wrong + "0x106 is invalid: " + text)
        }
        let rest = Self.records().filter { $0.kind != .streams && $0.kind != .queued }
        #expect(self.refusal(rest) == Self.wrong + "0x106 is invalid: expected 6 streams, found 0")
    }

    @Test func incompleteFramesThatPromiseMuch() {
        var record = Self.records()[0]
        record.payload.setInteger(UInt32.max, at: record.payload.writerIndex - 4)
        #expect(self.refusal([record]) == Self.wrong + "0x101 is invalid: an incomplete frame is truncated")
    }

    /// The stream limit is enforced while decoding, before the thaw validates the session.
    @Test func tooManyStreams() throws {
        var decoder = FrozenSessionDecoder(maximumStreams: 6)
        #expect(self.refusal(Self.records(), &decoder) == nil)
        decoder = FrozenSessionDecoder(maximumStreams: 5)
        #expect(self.refusal(Self.records(), &decoder) == Self.wrong + "0x104 is invalid: more than 5 streams")
        #expect(FrozenSession.maximumStreams == 1_048_576, "more than any configuration allows")
        #expect(!decoder.isPending)
    }

    /// Changing any byte of any record yields either an error or a different session, and never traps.
    @Test func everyByteChanged() throws {
        var frozen = FrozenSession.rich()
        for index in frozen.streams.indices { frozen.streams[index].queued.removeAll { $0.readableBytes > 99 } }
        let records = Self.records(frozen)
        var refused = 0
        var thawed = 0
        for place in records.indices {
            for byte in 0..<records[place].payload.readableBytes {
                for change in [0x01, 0x80, 0xFF] as [UInt8] {
                    var changed = records
                    let index = changed[place].payload.readerIndex + byte
                    let old = changed[place].payload.getInteger(at: index, as: UInt8.self) ?? 0
                    changed[place].payload.setInteger(old ^ change, at: index)
                    if let refusal = self.refusalToThaw(changed) {
                        refused += 1
                        let isOneLine = refusal.utf8.count <= 300 && refusal.utf8.allSatisfy { (0x20...0x7E).contains($0) }
                        #expect(isOneLine, "\(refusal)")
                    } else {
                        thawed += 1
                    }
                }
            }
        }
        #expect(refused > 500 && thawed > 500, "\(refused) refused, \(thawed) taken")
    }

    private func refusalToThaw(_ records: [HandoffRecord]) -> String? {
        var decoder = FrozenSessionDecoder()
        do throws(ThawError) {
            for record in records {
                guard let session = try decoder.take(record) else { continue }
                _ = try Session(thawing: session, configuration: SessionConfiguration(), now: .start)
            }
            return nil
        } catch {
            return error.description
        }
    }
}
