import ClusterAPI
import Support
import Testing

@Suite struct RecordsTests {
    @Test func theyBehaveLikeADictionary() {
        var (rng, records, model) = (SeededGenerator(seed: 1), Records(), [String: [UInt8]]())
        for _ in 0..<50 {
            var copy = records
            for _ in 0..<40 {
                let key = "\(["a/", "b/", "a"].randomElement(using: &rng) ?? "")\(Int.random(in: 0..<300, using: &rng))"
                let value = Bool.random(using: &rng) ? Array(repeating: UInt8(1), count: .random(in: 0..<4, using: &rng)) : nil
                (records[key], model[key]) = (value, value)
            }
            #expect(records.changes(since: copy, limit: 3).count == 3)
            copy.apply(records.changes(since: copy))
            #expect(copy == records)
            #expect(records.count == model.count)
            #expect(records.byteCount == model.reduce(0) { $0 + $1.key.count + $1.value.count })
            #expect(records.keys(in: "a").sorted() == model.keys.filter { $0.hasPrefix("a/") }.sorted())
            #expect(model.allSatisfy { records[$0.key] == $0.value })
        }
    }
}
