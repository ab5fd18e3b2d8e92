import Support

extension SeededGenerator {
    /// An independent generator: drawing from it does not advance this one.
    mutating func fork() -> SeededGenerator { SeededGenerator(seed: self.next()) }

    /// A number from 0 up to, not including, 1.
    mutating func fraction() -> Double { Double(self.next() >> 11) * 0x1p-53 }

    mutating func chance(_ probability: Double) -> Bool { self.fraction() < probability }

    /// A number from 0 up to, not including, `bound`, which is at least 1.
    mutating func below(_ bound: Int) -> Int { Int(truncatingIfNeeded: self.next() % UInt64(max(1, bound))) }

    /// A duration in nanoseconds.
    mutating func span(_ range: ClosedRange<Duration>) -> Int64 {
        let low = range.lowerBound.wholeNanoseconds
        let high = range.upperBound.wholeNanoseconds
        return low + Int64(self.fraction() * Double(high - low))
    }

    /// One of them; nil when there is none.
    mutating func pick<Element>(_ elements: [Element]) -> Element? {
        elements.isEmpty ? nil : elements[self.below(elements.count)]
    }

    /// `count` of them, or all if there are fewer.
    mutating func sample<Element>(_ elements: [Element], _ count: Int) -> [Element] {
        Array(elements.shuffled(using: &self).prefix(count))
    }
}
