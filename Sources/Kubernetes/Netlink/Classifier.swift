import CNetlink

/// Selects packets by fields at fixed offsets. It becomes a program of classic BPF, which needs no privilege beyond tc's.
package struct Classifier: Sendable, Equatable {
    /// A big-endian number of 1, 2 or 4 bytes, whose bits in the mask have this value.
    package struct Field: Sendable, Equatable {
        let offset: Int
        let length: Int
        let mask: UInt32
        let value: UInt32

        package init(at offset: Int, length: Int, mask: UInt32 = .max, is value: some BinaryInteger) {
            self.offset = offset
            self.length = length
            self.mask = mask
            self.value = UInt32(value)
        }
    }

    /// Many kernels refuse to delete a filter whose description does not fit into a page. Each key takes 16 bytes of that.
    package static let keyLimit: Int = 128

    private let alternatives: [[Field]]
    private let keyOffset: Int
    private let keys: [UInt32]

    /// A packet matches if it has all fields of one alternative, and one of the keys in the four bytes at that offset.
    package init(anyOf alternatives: [[Field]], keys: [UInt32], at keyOffset: Int) {
        self.alternatives = alternatives
        self.keys = keys
        self.keyOffset = keyOffset
    }

    /// For a packet that ends before a field, the program returns 0.
    func program(onMatch: Int32, otherwise: Int32) -> [sock_filter] {
        let refusal: sock_filter = Self.instruction(BPF_RET, UInt32(bitPattern: otherwise))
        // Jumps lead only forward, so it is built from the end.
        var tests: [sock_filter] = [refusal]
        for fields in self.alternatives.reversed() {
            var block: [sock_filter] = [Self.instruction(BPF_JMP | BPF_JA, UInt32(tests.count))]
            for field in fields.reversed() {
                let masking: [sock_filter] = field.mask == .max ? [] : [Self.instruction(BPF_ALU | BPF_AND, field.mask)]
                block =
                    [Self.load(at: field.offset, length: field.length)] + masking + [Self.unless(field.value, skip: block.count)]
                    + block
            }
            tests = block + tests
        }
        let lookup: [sock_filter] = self.keys.flatMap {
            [Self.unless($0, skip: 1), Self.instruction(BPF_RET, UInt32(bitPattern: onMatch))]
        }
        return tests + [Self.load(at: self.keyOffset, length: 4)] + lookup + [refusal]
    }

    private static func load(at offset: Int, length: Int) -> sock_filter {
        Self.instruction(BPF_LD | BPF_ABS | (length == 1 ? BPF_B : length == 2 ? BPF_H : BPF_W), UInt32(offset))
    }

    private static func unless(_ value: UInt32, skip count: Int) -> sock_filter {
        sock_filter(code: UInt16(BPF_JMP | BPF_JEQ), jt: 0, jf: UInt8(count), k: value)
    }

    private static func instruction(_ code: CInt, _ operand: UInt32) -> sock_filter {
        sock_filter(code: UInt16(code), jt: 0, jf: 0, k: operand)
    }
}
