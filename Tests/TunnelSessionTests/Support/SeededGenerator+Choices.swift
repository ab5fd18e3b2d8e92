import Support

extension SeededGenerator {
    mutating func int(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(self.next() % UInt64(range.upperBound - range.lowerBound + 1))
    }

    /// True with a probability of `percent` percent.
    mutating func chance(_ percent: Int) -> Bool { self.next() % 100 < UInt64(percent) }

    mutating func pick<T>(_ choices: [T]) -> T { choices[self.int(0...choices.count - 1)] }

    mutating func microseconds(_ range: ClosedRange<Int>) -> Duration { .microseconds(self.int(range)) }
}
