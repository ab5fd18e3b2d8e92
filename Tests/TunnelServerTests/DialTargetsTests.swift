import Addresses
import ClusterAPI
import Identity
import Support
import Testing

@testable import ClusterRecords
@testable import TunnelServer

@Suite struct DialTargetsTests {
    @Test func theTargetsFollowAMoveAndARevocation() throws {
        let now = Timestamp(milliseconds: 1)
        var targets = DialTargets()
        var records = Records()
        var worker = MachineRecord(key: AuthenticationKey(tokenID: "00000001", revealed: Array(1...32)), since: now)

        /// The number of keys for each address that has changed.
        func store(_ dial: String?) throws -> [String: Int] {
            worker.place = try WorkerPlace(parsingDial: dial, nodeIP: nil)
            records.apply([RecordKind.worker.key("w1"): dial == nil ? nil : worker.bytes])
            let changed = targets.update(records)
            return Dictionary(uniqueKeysWithValues: changed.map { ("\($0.address)", targets.keys(of: $0, now: now).count) })
        }
        #expect(try store("198.51.100.7") == ["198.51.100.7:17100": 1])
        #expect(try store("w1.example:443") == ["198.51.100.7:17100": 0, "w1.example:443": 1])
        #expect(try store(nil) == ["w1.example:443": 0])
    }

    @Test(arguments: ["", "0.0.0.0", "w1:0", "w1:70000", "https://w1", "a b"])
    func whatIsNoAddressIsRefused(text: String) {
        let error = #expect(throws: EnrolmentError.self) { try WorkerPlace(parsingDial: text, nodeIP: nil) }
        #expect(error?.description.hasSuffix("use HOST or HOST:PORT") == true)
    }
}
