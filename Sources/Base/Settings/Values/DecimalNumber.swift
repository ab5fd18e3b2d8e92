/// A number such as `12` or `1.5` before a unit. Integer arithmetic, so that `0.1s` is exact.
struct DecimalNumber {
    /// All digits, without the point.
    private let digits: Int128
    /// The power of ten that `digits` is divided by.
    private let divisor: Int128

    /// Removes a number from the start of `text`; nil if there is none, or it has more than `wholeDigits` before the point.
    init?(consuming text: inout Substring, wholeDigits: Int) {
        let number = text.prefix { $0 == "." || ($0.isASCII && $0.isNumber) }
        let parts = number.split(separator: ".", omittingEmptySubsequences: false)
        let fraction = parts.count > 1 ? parts[1] : ""
        guard parts.count <= 2, parts[0].count <= wholeDigits, fraction.count <= 9, let digits = Int128(parts.joined()) else {
            return nil
        }
        self.digits = digits
        divisor = fraction.reduce(1) { power, _ in power * 10 }
        text = text.dropFirst(number.count)
    }

    /// The product, rounded up as Kubernetes rounds quantities.
    func times(_ unit: Int) -> Int128 { (digits * Int128(unit) + divisor - 1) / divisor }
}
