import Support
import Testing

@Suite struct PrintableTextTests {
    @Test(arguments: [
        ("plain", "plain"), ("a\nb\rc\td", "a\\nb\\rc\\td"), ("\u{1b}[0m", "\\x1b[0m"), ("caf\u{e9}", "caf?"), ("a\\b", "a\\\\b"),
        ("\r\n", "\\r\\n"),
    ]) func escapes(text: String, safe: String) {
        #expect(PrintableText.escape(text) == safe)
    }

    @Test func cutsAtTheLimit() {
        #expect(PrintableText.escape("abcdef", limit: 6) == "abcdef")
        #expect(PrintableText.escape("abcdefg", limit: 6) == "abc...")
        #expect(PrintableText.escape("\n\n\n\n", limit: 6).utf8.count == 6)
        #expect(PrintableText.clean("abcdefg", limit: 6) == "abc...")
        #expect(PrintableText.clean("abc", limit: 2) == "..")
        #expect(PrintableText.clean("a\n\u{1b}\u{e9}") == "a???")
    }
}
