/// Runs a check on one libFuzzer input, and crashes if it fails, which is how libFuzzer detects a finding.
///
/// - Returns: 0, as libFuzzer requires.
package func runFuzzInput(_ start: UnsafePointer<UInt8>?, _ count: Int, check: ([UInt8]) -> String?) -> CInt {
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    if let broken = check(input) { preconditionFailure(broken) }
    return 0
}
