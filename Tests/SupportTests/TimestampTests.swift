import Support
import Testing

@Suite struct TimestampTests {
    @Test(arguments: [
        (0, "1970-01-01T00:00:00.000Z"), (1_738_314_307_042, "2025-01-31T09:05:07.042Z"),
        (951_782_399_999, "2000-02-28T23:59:59.999Z"),
        (951_782_400_000, "2000-02-29T00:00:00.000Z"), (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        (-1, "1969-12-31T23:59:59.999Z"), (253_402_300_799_999, "9999-12-31T23:59:59.999Z"),
    ]) func writesAndReads(milliseconds: Int64, text: String) {
        #expect(Timestamp(milliseconds: milliseconds).description == text)
        #expect(Timestamp(text) == Timestamp(milliseconds: milliseconds))
    }

    @Test func everyDayOfFourCenturiesComesBack() {
        for day in stride(from: Int64(-80_000), to: 70_000, by: 1) {
            let time = Timestamp(milliseconds: day * 86_400_000 + 1)
            #expect(Timestamp(time.description) == time)
        }
    }

    @Test(arguments: ["2025-01-31T09:05:07Z", "2025-01-31T09:05:07.0Z", "2025-01-31T09:05:07.000123Z"])
    func otherFractionsAreRead(text: String) {
        #expect(Timestamp(text)?.description == "2025-01-31T09:05:07.000Z")
    }

    @Test(arguments: [
        "", "now", "2025-01-31", "2025-01-31T09:05:07+", "2025-13-31T09:05:07Z", "25-01-31T09:05:07Z", "2025-01-31T09:05:07",
        "2025-01-31T09:05:07Z and more",
        "2025-01-31T09:05:07.Z",
        "2025-01-31T09:05:0xZ", "2025-01-31 09:05:07Z", "20250131T090507Z000000Z", "+025-01-31T09:05:07Z",
    ]) func nonsenseIsNotATime(text: String) {
        #expect(Timestamp(text) == nil)
    }

    @Test(arguments: [-1_000, 1_738_314_307_000, 253_402_300_799_000])
    func everyMillisecondIsWrittenExactly(second: Int64) {
        for millisecond in Int64(0)..<1_000 {
            let time = Timestamp(milliseconds: second + millisecond)
            #expect(Int64(time.description.dropLast().suffix(3)) == millisecond)
            #expect(Timestamp(time.description) == time && time.wholeSeconds == second / 1_000)
        }
    }

    @Test(arguments: [(Int64.min, "0000-01-01T00:00:00.000Z"), (Int64.max, "9999-12-31T23:59:59.999Z")])
    func anAbsurdTimeStaysReadable(milliseconds: Int64, text: String) {
        #expect(Timestamp(milliseconds: milliseconds).description == text)
        #expect(Timestamp(text)?.description == text)
    }

    @Test func anOffsetIsApplied() {
        let (offset, utc): (Timestamp?, Timestamp?) = (Timestamp("2025-01-31T09:05:07+01:00"), Timestamp("2025-01-31T08:05:07Z"))
        #expect(offset != nil && offset == utc)
    }
}
