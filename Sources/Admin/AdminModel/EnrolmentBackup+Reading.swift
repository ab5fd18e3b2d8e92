import Foundation

extension EnrolmentBackup {
    /// Where and why a file is not an export. It never quotes the file, which holds keys.
    package struct Unreadable: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    /// JSON values and keys that an import accepts: enough for more workers than a cluster can store. The decoder needs memory
    /// for each, however short it is.
    private static let valueLimit: Int = 1_000_000

    package init(reading bytes: [UInt8]) throws(Unreadable) {
        guard bytes.contains(where: { $0 > 0x20 }) else { throw Unreadable(description: "it is empty") }
        guard bytes.count <= Self.sizeLimit, Self.isWithinValueLimit(bytes) else {
            throw Unreadable(description: "it is larger than any export")
        }
        do { self = try AdminJSON.decode(EnrolmentBackup.self, from: bytes) } catch {
            throw Unreadable(description: Self.describe(error))
        }
    }

    /// Nil if it is not an export.
    package init?(parsing bytes: [UInt8]) { try? self.init(reading: bytes) }

    /// Counts the characters that begin a value. Those within strings count too: a backup has few.
    private static func isWithinValueLimit(_ bytes: [UInt8]) -> Bool {
        var counts = [Int](repeating: 0, count: 256)
        for byte in bytes { counts[Int(byte)] += 1 }
        return ",:[{".utf8.reduce(0) { $0 + counts[Int($1)] } <= Self.valueLimit
    }

    private static func describe(_ error: any Error) -> String {
        switch error {
        case DecodingError.keyNotFound(let key, let context): self.at(context.codingPath + [key], "it is missing")
        case DecodingError.valueNotFound(_, let context): self.at(context.codingPath, "it is null")
        case DecodingError.typeMismatch(let type, let context): self.at(context.codingPath, "expected \(self.name(of: type))")
        case DecodingError.dataCorrupted(let context) where context.codingPath.last?.stringValue == "since":
            self.at(context.codingPath, "expected a time such as 2026-01-31T09:05:07Z")
        case DecodingError.dataCorrupted(let context) where context.debugDescription.contains("Base64"):
            self.at(context.codingPath, "it is not valid base64")
        // On Linux, the decoder tells neither which of these it is nor where.
        default: "it is truncated, is not JSON in UTF-8, or has a number that is not a whole one from 0 to \(UInt32.max)"
        }
    }

    /// As in `workers[2].next_key: it is missing`.
    private static func at(_ path: [any CodingKey], _ problem: String) -> String {
        // The keys of `addresses` come from the file.
        let known: [any CodingKey] = path.first?.stringValue == "addresses" ? Array(path.prefix(1)) : path
        let parts: [String] = known.map { key in
            key.intValue.map { "[\($0)]" } ?? "." + key.stringValue.replacing(/[A-Z]/) { "_" + $0.output.lowercased() }
        }
        return parts.isEmpty ? problem : "\(parts.joined().dropFirst()): \(problem)"
    }

    private static func name(of type: Any.Type) -> String {
        switch type {
        case is String.Type: "text in quotes"
        case is Bool.Type: "true or false"
        case is any BinaryInteger.Type: "a whole number"
        default: "\(type)".hasPrefix("Array") ? "a list" : "a JSON object"
        }
    }
}
