import Glibc

/// The functions of `bench/allocations.c`, which counts allocations when it is preloaded (`scripts/allocations`).
struct AllocationCounter {
    private let counted: @convention(c) () -> UInt64
    private let setTrace: @convention(c) (CInt) -> Void

    /// Nil if the library is not preloaded.
    init?() {
        guard let counted = dlsym(nil, "allocations_counted"), let trace = dlsym(nil, "allocations_trace") else { return nil }
        self.counted = unsafeBitCast(counted, to: (@convention(c) () -> UInt64).self)
        self.setTrace = unsafeBitCast(trace, to: (@convention(c) (CInt) -> Void).self)
    }

    /// Allocations per unit of a workload after warm-up.
    func count(_ workload: Workload) -> Double {
        let steps = workload.begin()
        let runs = max(1, 400 / workload.units)
        var allocations: UInt64 = 0
        for run in 0..<2 * runs {
            steps.prepare()
            let before = self.counted()
            steps.run()
            if run >= runs { allocations += self.counted() - before }
        }
        return Double(allocations) / Double(runs * workload.units)
    }

    /// Writes the stack trace of each allocation in one warm run to standard output, in binary for `scripts/allocations`.
    func trace(_ workload: Workload) {
        let steps = workload.begin()
        for _ in 0..<max(1, 400 / workload.units) {
            steps.prepare()
            steps.run()
        }
        steps.prepare()
        self.setTrace(STDOUT_FILENO)
        steps.run()
        self.setTrace(-1)
    }
}
