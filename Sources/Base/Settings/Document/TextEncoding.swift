/// The encodings that editors and shells save text files in.
package enum TextEncoding {
    /// UTF-8, or UTF-16 with a byte order mark as Windows PowerShell writes it; without the mark. Nil for anything else.
    package static func decode(_ bytes: [UInt8]) -> String? {
        let isLittleEndian = bytes.starts(with: [0xff, 0xfe])
        guard isLittleEndian || bytes.starts(with: [0xfe, 0xff]) else {
            // UTF-16 without a mark is valid UTF-8 as long as it is ASCII.
            guard !bytes.prefix(2).contains(0) else { return nil }
            return String(validating: bytes.trimmingPrefix([0xef, 0xbb, 0xbf]), as: UTF8.self)
        }
        guard bytes.count.isMultiple(of: 2) else { return nil }
        let units = stride(from: 2, to: bytes.count, by: 2).map { index in
            let unit = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        return units.first == 0 ? nil : String(validating: units, as: UTF16.self)
    }
}
