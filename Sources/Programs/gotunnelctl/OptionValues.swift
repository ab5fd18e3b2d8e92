import Addresses
import ArgumentParser
import Settings

/// Reads the values of options with the rules of the configuration file.
enum OptionValue {
    /// For `validate`, whose errors come with the command's usage.
    static func validated<Value>(_ text: String, of option: String, by rule: Rule<Value>) throws -> Value {
        do { return try rule.read(text, of: option) } catch { throw ValidationError(error.description) }
    }

    /// A duration from 100 ms, for an option that also takes seconds in any notation for floating-point numbers.
    static func seconds(_ text: String, of option: String, atMost limit: Double, example: String) throws -> Duration {
        if let seconds = Double(text), (0.1...limit).contains(seconds) { return .seconds(seconds) }
        return try self.validated(text, of: option, by: .duration(.milliseconds(100) ... .seconds(limit), example: example))
    }

    /// A port of 127.0.0.1, which may be written with that host; 0 for a free one.
    static func loopbackPort(_ text: String) throws -> UInt16 {
        if let port = UInt16(text) { return port }
        guard case .success(let address) = AddressForm(.target).parse(text),
            [.address(.loopback), .name("localhost")].contains(address.host)
        else { throw ValidationError("expected a port of 127.0.0.1, such as 8080") }
        return UInt16(address.port)
    }
}
