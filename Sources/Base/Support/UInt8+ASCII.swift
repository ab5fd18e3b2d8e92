extension UInt8 {
    package var isASCIILetterOrDigit: Bool {
        (0x30...0x39).contains(self) || (0x61...0x7a).contains(self) || (0x41...0x5a).contains(self)
    }
}
