import Identity
import Support
import Testing

@Suite struct RotationTests {
    private let tokens: [Token] = {
        var rng = SeededGenerator(seed: 1)
        return (0..<4).map { _ in Token.generate(using: &rng) }
    }()

    private func numbers(_ secrets: [Token]) -> [Int] {
        secrets.compactMap { self.tokens.firstIndex(where: $0.hasSameSecret(as:)) }
    }

    private func steps(from current: [Token], to new: Int, generation: UInt32 = 1) -> [RotationStep] {
        RotationStep.steps(replacing: current, with: self.tokens[new], generation: generation, recipients: [[1]])
    }

    /// Also when a rotation is interrupted after any step, and repeated.
    @Test(arguments: 0..<3) func serversThatAreOneStepApartAcceptEachOther(interruptedAfter last: Int) {
        let first = self.steps(from: [self.tokens[0]], to: 1).prefix(last + 1)
        let second = self.steps(from: first[last].tokens, to: 2, generation: 2)
        let rings = [[0]] + (first + second).map { self.numbers($0.tokens) }
        for (before, after) in zip(rings, rings.dropFirst()) {
            #expect(before.contains(after[0]) && after.contains(before[0]), "\(rings)")
        }
        #expect(rings.last == [2])
        #expect(second[0].isLater(than: first[last]))
        #expect(!first[last].isLater(than: second[0]))
    }

    @Test func aReplacedSecretStandsForTheRotatedOneUntilTheOperatorConfiguresAnother() {
        let (old, manual) = (self.tokens[0], self.tokens[3])
        let rotated = RotatedSecrets(self.steps(from: [old], to: 1)[2], replacing: [old], after: nil)
        #expect(self.numbers(rotated.secrets(for: [old])) == [1])
        #expect(self.numbers(rotated.secrets(for: [manual, old])) == [3, 1])
        #expect(self.numbers(rotated.secrets(for: [manual])) == [3])
        #expect(!rotated.isInEffect(for: [manual]))
    }

    @Test func onlyTheTwoServersShareAKey() {
        let (a, b, c) = (PeerKey(), PeerKey(), PeerKey())
        #expect(a.authenticationKey(with: b.publicKey) == b.authenticationKey(with: a.publicKey))
        #expect(a.authenticationKey(with: b.publicKey) != c.authenticationKey(with: b.publicKey))
        #expect(a.authenticationKey(with: [1, 2]) == nil)
    }

    @Test(arguments: [0, 1] as [UInt8]) func aPublicKeyOfLowOrderGivesNoKey(coordinate: UInt8) {
        #expect(PeerKey().authenticationKey(with: [coordinate] + [UInt8](repeating: 0, count: 31)) == nil)
    }
}
