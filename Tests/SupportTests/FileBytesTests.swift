import Support
import Testing

@Suite struct FileBytesTests {
    @Test(
        arguments: [[0xC3, 0xA9], [0xEF, 0xBB, 0xBF, 0xC3, 0xA9], [0xFF, 0xFE, 0xE9, 0], [0xFE, 0xFF, 0, 0xE9]] as [[UInt8]])
    func theTextHasNoMark(bytes: [UInt8]) {
        #expect(String(fileBytes: bytes).map { Array($0.utf8) } == [0xC3, 0xA9])
    }

    @Test(arguments: [[0x61, 0xE9], [0xFF, 0xFE, 0x61, 0, 0x62], [0xFF, 0xFE, 0, 0xD8, 0x61, 0]] as [[UInt8]])
    func nothingIsRepaired(bytes: [UInt8]) {
        #expect(String(fileBytes: bytes) == nil)
    }
}
