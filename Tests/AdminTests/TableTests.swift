import AdminModel
import Testing

@Suite struct TableTests {
    private var table: Table {
        var table = Table([.init("NAME"), .init("STREAMS", .right), .init("ADDR")])
        table.add(["k8s-worker-01", "7", "10.0.0.1:41000"])
        table.add(["b", "1234", ""])
        return table
    }

    @Test func columnsAreAligned() {
        #expect(
            table.render() == """
                NAME           STREAMS  ADDR
                k8s-worker-01        7  10.0.0.1:41000
                b                 1234  -

                """)
    }

    @Test func theWidestColumnsAreCutToFit() {
        #expect(
            table.render(width: 30) == """
                NAME       STREAMS  ADDR
                k8s-work…        7  10.0.0.1:…
                b             1234  -

                """)
        let lines = table.render(width: 30).split(separator: "\n")
        #expect(lines.allSatisfy { $0.count <= 30 })
    }

    @Test func aTerminalThatIsTooNarrowKeepsSixCharactersAColumn() {
        #expect(table.render(width: 3).contains("k8s-w…"))
    }

    @Test func rowsOfAnyLengthAndAnyTextAreSafe() {
        var table = Table([.init("A"), .init("B")])
        table.add(["only"])
        table.add(["x\u{1b}[2J\ny", "2", "surplus"])
        #expect(table.render() == "A        B\nonly     -\nx?[2J?y  2\n")
    }

    @Test func reasonsThatDoNotFitMoveBelowTheirRows() {
        var table = Table([.init("NAME"), .reason])
        for row in [["a", "it is refused; open it"], ["b", "it is refused; open it"], ["c", ""]] { table.add(row) }
        #expect(table.render(width: 28) == table.render())
        #expect(table.render(width: 27) == "NAME\na\n  it is refused; open it\nb\n  for the same reason\nc\n")
    }
}

@Suite struct HumanTextTests {
    @Test(arguments: [
        (0, "0 B"), (1023, "1023 B"), (1024, "1.0 KiB"), (1536, "1.5 KiB"), (10 * 1024, "10 KiB"), (16 << 20, "16 MiB"),
        (Int.max, "8.0 EiB"), (-5, "0 B"),
    ]) func bytes(count: Int, text: String) {
        #expect(HumanText.bytes(count) == text)
    }

    @Test(arguments: [
        (0.4, "0s"), (59.9, "59s"), (250, "4m10s"), (10_920, "3h02m"), (1_047_600, "12d03h"), (-1, "0s"), (.nan, "-"),
    ]) func durations(seconds: Double, text: String) {
        #expect(HumanText.duration(seconds) == text)
    }

    @Test func roundTrips() {
        #expect(HumanText.roundTrip(nil) == "-")
        #expect(HumanText.roundTrip(0.000_42) == "0.42 ms")
        #expect(HumanText.roundTrip(0.0123) == "12.3 ms")
        #expect(HumanText.roundTrip(1.25) == "1.25 s")
    }
}
