import X509

extension Certificate {
    /// Lower-case hex digits without leading zeros.
    var serialText: String {
        let digits = Hex.text(serialNumber.bytes).drop { $0 == "0" }
        return digits.isEmpty ? "0" : String(digits)
    }
}
