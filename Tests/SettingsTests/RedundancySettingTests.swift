import Settings
import Testing

@Suite struct RedundancySettingTests {
    @Test func eachPartIsRequiredUnlessItIsNamed() throws {
        #expect(try SharedSettings(parsing: "{}", name: "settings").redundancy == nil)
        let redundancy = try #require(try SharedSettings(parsing: "redundancy: {quorum: false}", name: "settings").redundancy)
        #expect(redundancy.workers && !redundancy.quorum)
    }

    @Test(arguments: ["redundancy: false", "redundancy: {worker: false}", "redundancy: {workers: some}"])
    func aMistakeIsRefused(text: String) {
        #expect(throws: SettingsError.self) { try SharedSettings(parsing: text, name: "settings") }
    }
}
