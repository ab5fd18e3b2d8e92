import Foundation
import Testing

@testable import TestKit

@Suite("The report directory") struct ReportFolderTests {
    @Test("an earlier run's files are removed")
    func again() async throws {
        try await withFolder { folder in
            try ReportFolder.prepare("\(folder)/new")
            for name in ["results.json", "worker-1.log", "state-worker-1"] {
                try Data().write(to: URL(filePath: "\(folder)/new/\(name)"))
            }
            try ReportFolder.prepare("\(folder)/new")
            #expect(try FileManager.default.contentsOfDirectory(atPath: "\(folder)/new") == [".gotunnel-chaos"])
        }
    }

    @Test("foreign files are kept, and the run does not start")
    func files() async throws {
        try await withFolder { folder in
            try Data("mine".utf8).write(to: URL(filePath: "\(folder)/scenario.yaml"))
            let error = #expect(throws: TestError.self) { try ReportFolder.prepare(folder) }
            #expect(error?.description.hasSuffix("name a new folder with --report") == true)
            #expect(try String(contentsOfFile: "\(folder)/scenario.yaml", encoding: .utf8) == "mine")
        }
    }
}
