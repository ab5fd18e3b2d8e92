import ClusterAPI
import ClusterCore
import ClusterRuntime
import Foundation
import StateFiles
import Testing
import TunnelWire

/// Format 3 of `cluster.state`.
@Suite final class ClusterJournalTests {
    private let directory = FileManager.default.temporaryDirectory.appending(path: "cluster-journal-\(UUID())")
    private let file: ClusterFile
    private var writer: ClusterFileWriter
    private var state = StoredState()

    private var path: URL { self.directory.appending(path: "cluster.state") }
    private var bytes: Data { (try? Data(contentsOf: self.path)) ?? Data() }
    private var firstLine: String { String(decoding: self.bytes.prefix { $0 != 0x0A }, as: UTF8.self) }

    init() throws {
        try FileManager.default.createDirectory(at: self.directory, withIntermediateDirectories: true)
        self.file = ClusterFile(directory: self.directory.path, name: "a", installation: WireID(high: 1, low: 2))
        self.writer = ClusterFileWriter(file: self.file, id: WireID(high: 3, low: 4))
        self.state.state.records = [:]
        for number in 0..<500 { self.state.state.records?["worker/w\(number)"] = Array(repeating: 1, count: 60) }
        try self.writer.write(self.state)
    }

    deinit { try? FileManager.default.removeItem(at: self.directory) }

    private func change(_ number: Int, size: Int? = 60) throws {
        self.state.term += 1
        let value = size.map { Array(repeating: UInt8(truncatingIfNeeded: self.state.term), count: $0) }
        self.state.state.records?["worker/w\(number)"] = value
        try self.writer.write(self.state)
    }

    private func overwrite(with bytes: Data) throws {
        try bytes.write(to: self.path)
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: self.path.path)
    }

    @Test func aChangeAppendsOnlyItself() throws {
        let before = self.bytes.count
        try self.change(1, size: nil)
        try self.change(1_000)
        #expect(self.firstLine == "gotunnel cluster state 3")
        #expect((1..<500).contains(self.bytes.count - before))
        #expect(try self.file.load()?.state == self.state)
    }

    @Test func theJournalIsFoldedIntoASnapshotAsItGrows() throws {
        let snapshot = self.bytes.count
        for _ in 0..<150 { try self.change(1, size: 512) }
        #expect(self.bytes.count < 2 * snapshot + 2_000)
        #expect(try self.file.load()?.state == self.state)
    }

    @Test func anInterruptedWriteIsIgnored() throws {
        try self.overwrite(with: self.bytes + Data(repeating: 7, count: 30))
        #expect(try self.file.load()?.state == self.state)
        try self.change(1)
        #expect(try self.file.load()?.state == self.state)
    }

    @Test func aConfirmedWriteThatIsLostOrDamagedIsNoticed() throws {
        let before = self.bytes.count
        try self.change(1)
        let whole = self.bytes
        let flipped = [30, 45, 100, before + 2, whole.count - 40].map { offset in
            var bytes = whole
            bytes[offset] ^= 1
            return bytes
        }
        for damaged in flipped + [whole.prefix(before), whole.dropLast()] {
            try self.overwrite(with: damaged)
            let problem = #expect(throws: StateProblem.self) { try self.file.load() }
            #expect(problem?.kind == .damaged)
        }
    }
}
