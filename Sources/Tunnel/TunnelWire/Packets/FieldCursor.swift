/// Reads or writes the fields of a header in their order, in network byte order. The header's type checks the bounds.
struct FieldCursor {
    private var position: UnsafeMutableRawPointer

    /// Nil unless `length` bytes follow the offset.
    init?(_ bytes: UnsafeRawBufferPointer, at offset: Int, length: Int) {
        guard offset >= 0, offset + length <= bytes.count, let start = bytes.baseAddress else { return nil }
        self.position = UnsafeMutableRawPointer(mutating: start + offset)
    }

    init(writing bytes: UnsafeMutableRawBufferPointer, at offset: Int, length: Int) {
        guard let cursor = Self(UnsafeRawBufferPointer(bytes), at: offset, length: length) else {
            preconditionFailure("a header does not fit into its packet")
        }
        self = cursor
    }

    mutating func read<Field: FixedWidthInteger & BitwiseCopyable>(_ type: Field.Type = Field.self) -> Field {
        defer { self.position += MemoryLayout<Field>.size }
        return Field(bigEndian: self.position.loadUnaligned(as: Field.self))
    }

    mutating func write<Field: FixedWidthInteger & BitwiseCopyable>(_ value: Field) {
        self.position.storeBytes(of: value.bigEndian, as: Field.self)
        self.position += MemoryLayout<Field>.size
    }
}
