import Glibc

/// `GOTUNNEL_LONG=1` selects all seeds of the property tests, and the full volumes of the load tests.
let isLongRun = getenv("GOTUNNEL_LONG").map { String(cString: $0) } == "1"

/// All of `cases` in a long run, else the first fifth of them.
func sampled<Cases: Collection>(_ cases: Cases) -> [Cases.Element] {
    Array(cases.prefix(isLongRun ? cases.count : max(1, cases.count / 5)))
}
