import NIOCore
import Testing
import TunnelWire

@testable import TunnelSession

/// Checks that the property test detects an incorrect thaw: each mutation of a frozen session must cause a failure.
///
/// A mutation may go unnoticed in some schedules, if the stream is reset before it has an effect.
@Suite struct FreezeSabotageTests {
    @Test(arguments: Sabotage.all)
    func everyChangeShows(sabotage: Sabotage) {
        var changed = 0
        var shown = 0
        for seed in UInt64(0)..<600 where shown < 6 && changed < 12 {
            let world = FreezeWorld(seed: seed, sabotage: sabotage)
            let isBroken = (try? world.run()) == nil
            if world.sabotage == nil {
                changed += 1
                shown += isBroken ? 1 : 0
            } else if isBroken {
                Issue.record("seed \(seed) is broken by itself")
                return
            }
        }
        #expect(shown == 6, "of \(changed) changes, only \(shown) showed")
    }
}

extension Sabotage {
    static let all: [Sabotage] = counts + frames + streams

    private static let counts = [
        Sabotage("received is one too many") { frozen, _ in
            frozen.received += 1
            return true
        },
        Sabotage("received is one too few") { frozen, _ in
            guard frozen.received > UInt64(frozen.incomplete?.taken ?? 0) else { return false }
            frozen.received -= 1
            return true
        },
        Sabotage("sent is one too many") { frozen, _ in
            frozen.sent += 1
            return true
        },
        Sabotage("acknowledged is more than the other end has") { frozen, peer in
            guard frozen.unseenFrames(by: peer) > 0 else { return false }
            frozen.acknowledged = frozen.sent
            frozen.replay = []
            return true
        },
        Sabotage("the incomplete frame is forgotten") { frozen, _ in
            defer { frozen.incomplete = nil }
            return frozen.incomplete != nil
        },
        Sabotage("the incomplete frame lacks one byte less") { frozen, _ in
            guard let incomplete = frozen.incomplete, incomplete.header.type == .data, incomplete.missing > 1 else {
                return false
            }
            frozen.incomplete?.missing -= 1
            return true
        },
    ]

    private static let frames = [
        Sabotage("the last frame to repeat is left out") { frozen, _ in
            frozen.replay.popLast() != nil
        },
        Sabotage("the last frame to repeat is left out, and its bytes are not counted") { frozen, peer in
            guard frozen.unseenFrames(by: peer) > 1, let last = frozen.replay.popLast() else { return false }
            frozen.sent -= UInt64(last.readableBytes)
            return true
        },
        Sabotage("two frames to repeat change places") { frozen, peer in
            let unseen = frozen.replay.indices.suffix(frozen.unseenFrames(by: peer))
            for (one, other) in zip(unseen, unseen.dropFirst()) {
                guard let first = frozen.replay[one].frameHeader, let second = frozen.replay[other].frameHeader,
                    first.stream == second.stream, first.type == .data, second.type == .data || second.type == .fin
                else { continue }
                frozen.replay.swapAt(one, other)
                return true
            }
            return false
        },
        Sabotage("a byte of a frame to repeat is another one") { frozen, peer in
            guard frozen.unseenFrames(by: peer) > 0, let last = frozen.replay.indices.last,
                let header = frozen.replay[last].frameHeader, header.type == .data, peer.isLive(header.stream)
            else { return false }
            let place = frozen.replay[last].writerIndex - 1
            let byte = frozen.replay[last].getInteger(at: place, as: UInt8.self) ?? 0
            frozen.replay[last].setInteger(byte ^ 1, at: place)
            return true
        },
        Sabotage("a control frame that waits is left out") { frozen, _ in
            guard !frozen.control.isEmpty else { return false }
            frozen.control.removeLast()
            return true
        },
    ]

    private static let streams = [
        .stream("one byte of credit too many") { $0.sendCredit += 1 },
        .stream("one byte of credit too few") { $0.sendCredit -= 1 },
        .stream("one byte more may arrive") {
            $0.remaining += 1
            $0.window = max($0.window, $0.remaining + $0.outstanding)
        },
        .stream("one byte less may arrive") { $0.remaining -= 1 },
        Sabotage("a byte that waits is lost") { frozen, _ in
            frozen.changeQueue { $0.moveReaderIndex(forwardBy: 1) }
        },
        Sabotage("a byte that waits is doubled") { frozen, _ in
            frozen.changeQueue { bytes in
                var doubled = bytes.getSlice(at: bytes.readerIndex, length: 1) ?? ByteBuffer()
                doubled.writeImmutableBuffer(bytes)
                bytes = doubled
            }
        },
        Sabotage("a stream is forgotten") { frozen, _ in
            guard let place = frozen.streams.firstIndex(where: { $0.phase == .open && !$0.isFinSent }) else { return false }
            frozen.streams.remove(at: place)
            return true
        },
    ]

    private static func stream(_ name: String, _ change: @escaping @Sendable (inout FrozenSession.Stream) -> Void) -> Sabotage {
        Sabotage(name) { frozen, _ in
            // A stream that still carries data in both directions.
            guard
                let place = frozen.streams.firstIndex(where: {
                    $0.phase == .open && $0.sendCredit > 0 && $0.remaining > 0 && !$0.isRemoteFinished && !$0.isLocalFinished
                })
            else { return false }
            change(&frozen.streams[place])
            return true
        }
    }
}

extension FrozenSession {
    /// The number of frames to replay of which the peer has not received a single byte.
    fileprivate func unseenFrames(by peer: Session) -> Int {
        var end = self.sent
        return self.replay.reversed().prefix { frame in
            end -= UInt64(frame.readableBytes)
            return end >= peer.received
        }.count
    }

    /// Mutates the first queued buffer, if any.
    fileprivate mutating func changeQueue(_ change: (inout ByteBuffer) -> Void) -> Bool {
        for place in self.streams.indices where self.streams[place].phase == .open && !self.streams[place].queued.isEmpty {
            change(&self.streams[place].queued[0])
            return true
        }
        return false
    }
}
