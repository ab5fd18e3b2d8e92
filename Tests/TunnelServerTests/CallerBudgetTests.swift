import Addresses
import Testing

@testable import TunnelServer

@Suite struct CallerBudgetTests {
    private let start: ContinuousClock.Instant = .now

    /// How many lines these calls get.
    private func lines(_ budget: inout CallerBudget, _ callers: [String], ports: ClosedRange<UInt16> = 22...22) throws -> Int {
        var count: Int = 0
        for caller in callers {
            let address: IPAddress = try #require(IPAddress(caller))
            for port in ports where budget.admit(address, port: port, now: self.start) != nil { count += 1 }
        }
        return count
    }

    @Test func aFloodHidesNeitherAnotherPortNorAnotherCaller() throws {
        var budget = CallerBudget()
        #expect(try self.lines(&budget, Array(repeating: "192.0.2.1", count: 100)) == 10)
        #expect(try self.lines(&budget, ["192.0.2.1"], ports: 100...5_000) == 20)
        #expect(try self.lines(&budget, ["192.0.2.2"]) == 1)
    }

    @Test func manyAddressesOfOneNetworkHideNoOther() throws {
        var budget = CallerBudget()
        #expect(try self.lines(&budget, (1...100).map { "2001:db8:1::\($0)" }) == 10)
        #expect(try self.lines(&budget, (1...5_000).map { "2001:db8:1:\($0)::1" }) == 110)
        #expect(try self.lines(&budget, ["2001:db8:2::1"]) == 1)
    }

    @Test func theTotalIsBoundedAndTheNextMinuteCountsTheRest() throws {
        var budget = CallerBudget()
        #expect(try self.lines(&budget, (1...3_500).map { "2001:db8:\($0)::1" }) == 3_000)
        let caller: IPAddress = try #require(IPAddress("192.0.2.1"))
        #expect(budget.admit(caller, port: 22, now: self.start + .seconds(60)) == 500)
        #expect(budget.admit(caller, port: 22, now: self.start + .seconds(60)) == 0)
    }
}
