import AdminModel
import Foundation
import Support
import Testing

@testable import TunnelServer

@Suite struct ImportedWorkersTests {
    @Test(arguments: [
        ("W1", "t", #"workers[0] ("W1"): name is not a host name in lower case; nothing was imported"#),
        ("w1", "not an ID", #"workers[0] ("w1"): token is not the ID of a token; nothing was imported"#),
    ])
    func anInvalidEntryIsNamedWithItsKey(name: String, token: String, expected: String) {
        let worker = EnrolmentBackup.Worker(name: name, token: token, key: Data(), since: Timestamp(milliseconds: 0))
        let error = #expect(throws: AdminError.self) { try EnrolmentBackup(workers: [worker]).importedWorkers() }
        #expect(error?.message == expected)
    }
}
