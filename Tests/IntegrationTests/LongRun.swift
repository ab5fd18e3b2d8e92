import Glibc
import Testing

/// `GOTUNNEL_LONG=1` selects all seeds of the property tests, the full volumes of the load tests, and the long tests.
let isLongRun = getenv("GOTUNNEL_LONG").map { String(cString: $0) } == "1"

extension Trait where Self == ConditionTrait {
    /// For a test that takes long, if a shorter one of its kind stays in every run. scripts/test knows the reason's text.
    static var long: Self { .enabled(if: isLongRun, "runs in make test-all") }
}

/// All of `cases` in a long run, else the first fifth of them.
func sampled<Cases: Collection>(_ cases: Cases) -> [Cases.Element] {
    Array(cases.prefix(isLongRun ? cases.count : max(1, cases.count / 5)))
}
