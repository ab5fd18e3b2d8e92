import Testing

@testable import AdminClient

@Suite struct PercentEncodingTests {
    @Test func nothingIsLeftThatAURLWouldInterpret() {
        #expect("/run/w-1_a.sock?b=c&d+e%#é日 ".percentEncoded == "%2Frun%2Fw-1_a.sock%3Fb%3Dc%26d%2Be%25%23%C3%A9%E6%97%A5%20")
    }
}
