/// Why a test or a chaos run cannot continue.
package struct TestError: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// The machine lacks a privilege or a tool, so the error says nothing about the programs under test.
    package let isUnsupported: Bool

    package init(_ description: String, isUnsupported: Bool = false) {
        self.description = description
        self.isUnsupported = isUnsupported
    }

    /// Runs `body` and blames the machine for any `TestError` that it throws.
    package static func markingUnsupported<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as TestError { throw TestError(error.description, isUnsupported: true) }
    }
}
