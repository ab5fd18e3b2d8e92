/// Statistics of a repeated measurement, compared with a limit. Times are in milliseconds; the property names are JSON keys.
struct Timings: Encodable, Sendable {
    struct Sample: Sendable {
        /// Nil if the event never happened.
        var took: Double?
        /// The slowest control request in the same period. It is added to the limit.
        var control: Double
    }

    enum Result: String, Encodable, Sendable {
        case passed = "held"
        case failed = "broken"
        case inconclusive = "void"
        /// There is no limit.
        case informational = "told"
    }

    private static let busyControl = RunAnalysis.busy * 1_000
    private static let maximumValues = 200

    let title: String
    let count: Int
    /// Samples that missed the limit while the machine was busy. They are in no other figure.
    let voided: Int
    let never: Int
    let median: Double
    let p98: Double
    let p99: Double
    let slowest: Double
    let control: Double
    let limit: Double?
    let misses: Int
    let allowedMisses: Int
    let verdict: Result
    /// All samples in order; omitted if there are many.
    let values: [Double?]?

    init(_ title: String, _ samples: [Sample], limit: Double? = nil, allowedMisses: Int = 0) {
        func misses(_ sample: Sample) -> Bool {
            limit.map { (sample.took ?? .infinity) > $0 + min(sample.control, Self.busyControl) } ?? false
        }
        let valid = samples.filter { !misses($0) || $0.control <= Self.busyControl }
        let times = Quantiles(valid.compactMap(\.took))
        (self.title, self.limit, self.allowedMisses) = (title, limit, allowedMisses)
        (self.count, self.voided, self.never) = (valid.count, samples.count - valid.count, valid.count - times.count)
        (self.median, self.p98, self.p99) = (times.value(0.5) ?? 0, times.value(0.98) ?? 0, times.value(0.99) ?? 0)
        self.slowest = times.max ?? 0
        self.control = valid.map(\.control).max() ?? 0
        self.misses = valid.count(where: misses)
        self.values = samples.count <= Self.maximumValues ? samples.map(\.took) : nil
        if limit == nil {
            self.verdict = .informational
        } else if self.misses > allowedMisses {
            self.verdict = .failed
        } else {
            self.verdict = valid.isEmpty || self.misses + self.voided > allowedMisses ? .inconclusive : .passed
        }
    }

    var summary: String {
        "\(self.misses) of \(self.count) took longer than \(Int(self.limit ?? 0)) ms plus the control "
            + "(\(self.allowedMisses) may), \(self.never) never happened, \(self.voided) more were late on a busy machine"
    }
}
