import Support

/// The config maps that kubectl reads, whose contents are known. Pure.
enum KubectlObjects {
    static let ticker = "gotunnel-chaos-ticker"
    static let label = "gotunnel-chaos"
    static let selector = "\(label)=block"
    /// The number of blocks in a list, and the bytes of each.
    static let blocks = 64
    static let length = 16 << 10

    static var manifest: String {
        let blocks = (0..<self.blocks).map { number in
            """
            apiVersion: v1
            kind: ConfigMap
            metadata: {name: \(self.blockName(number)), labels: {\(self.label): block}}
            data: {block: \(self.block(number))}
            """
        }
        let ticker = """
            apiVersion: v1
            kind: ConfigMap
            metadata: {name: \(self.ticker)}
            data: {number: "0", at: "0"}
            """
        return ([ticker] + blocks).joined(separator: "\n---\n") + "\n"
    }

    /// All names have the same length, so they sort by number.
    static func blockName(_ number: Int) -> String { "gotunnel-chaos-block-\(100 + number)" }

    static func block(_ number: Int) -> String {
        var generator = SeededGenerator(seed: UInt64(number) &+ 0x9e37)
        return String(decoding: (0..<self.length).map { _ in 0x61 + UInt8(generator.next() % 26) }, as: UTF8.self)
    }

    static func check(ticker output: [UInt8]) -> IntegrityError? {
        let text = String(decoding: output, as: UTF8.self)
        return KubectlTick(text) == nil ? IntegrityError(harm: .corrupt, why: "not a ticker: \(text.prefix(60))") : nil
    }

    static func check(list output: [UInt8]) -> IntegrityError? {
        let lines = output.split(separator: 0x0a).map { String(decoding: $0, as: UTF8.self) }
        for (number, line) in lines.enumerated() {
            guard number < self.blocks else {
                return IntegrityError(harm: .repeated, why: "\(lines.count) blocks instead of \(self.blocks)")
            }
            let parts = line.split(separator: " ", maxSplits: 1)
            guard parts.first.map(String.init) == self.blockName(number) else {
                return IntegrityError(harm: .lost, why: "\(self.blockName(number)) is missing")
            }
            if parts.count < 2 || String(parts[1]) != self.block(number) {
                return IntegrityError(harm: .corrupt, why: "\(self.blockName(number)) is changed")
            }
        }
        return lines.count < self.blocks
            ? IntegrityError(harm: .lost, why: "\(lines.count) blocks instead of \(self.blocks)") : nil
    }
}

/// A state of the ticker: `TYPE NUMBER AT` in a watch, `NUMBER AT` in a get.
struct KubectlTick: Sendable, Equatable {
    var number: Int
    /// When it was written, in seconds of CLOCK_MONOTONIC.
    var at: Double

    init?(_ line: some StringProtocol) {
        let words = line.split(separator: " ")
        guard (2...3).contains(words.count), words.count == 2 || ["ADDED", "MODIFIED"].contains(words[0]),
            let number = Int(words[words.count - 2]), number >= 0, let at = Double(words[words.count - 1]), at.isFinite
        else { return nil }
        self.number = number
        self.at = at
    }
}

/// Checks the ticker's numbers. Within a watch they are consecutive; a new watch may start ahead, but never behind. Pure.
struct KubectlSequence: Sendable {
    private var last: Int?
    private var isBeginning = true

    /// Call this when a new watch starts.
    mutating func begin() { self.isBeginning = true }

    /// - Returns: nil if the number is in sequence.
    mutating func take(_ number: Int) -> (harm: Observation.Harm, count: Int)? {
        defer {
            self.last = max(number, self.last ?? 0)
            self.isBeginning = false
        }
        guard let last else { return nil }
        if self.isBeginning { return number < last ? (.reordered, last - number) : nil }
        if number == last + 1 { return nil }
        if number > last { return (.lost, number - last - 1) }
        return number == last ? (.repeated, 1) : (.reordered, last - number)
    }
}
