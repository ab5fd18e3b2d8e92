import ClusterAPI
import NIOCore
import StateFiles
import TunnelWire

/// `workers.history` in the state directory: a format number, a checksum, and a `FleetReport` of all workers.
package struct FleetFile: Sendable {
    private static let format: UInt32 = 1

    package let path: String

    package init(directory: String) { self.path = "\(directory)/workers.history" }

    /// Empty if there is no file.
    package func load() throws(StateProblem) -> [String: WorkerHistory] {
        guard let file = try StateFile.read(self.path, as: .open, maximumSize: 256 << 20) else { return [:] }
        var buffer = ByteBuffer(bytes: file.bytes)
        guard let (format, checksum) = buffer.readMultipleIntegers(as: (UInt32, UInt64).self), format == Self.format,
            checksum == FNV1a.hash(buffer.readableBytesView), let report = try? FleetReport(message: buffer)
        else {
            throw StateProblem(
                .damaged, at: self.path, "is damaged or of a newer version", hint: "it is rebuilt from the other servers' copies")
        }
        return Dictionary(report.items.map { ($0.name, $0.history) }) { first, _ in first }
    }

    /// Blocks.
    package func save(_ histories: [String: WorkerHistory]) throws {
        let report = FleetReport(sequence: 0, items: histories.map { FleetReport.Item(name: $0.key, history: $0.value) }).message
        var header = ByteBuffer()
        header.writeMultipleIntegers(Self.format, FNV1a.hash(report.readableBytesView))
        try StateFile.write(Array(header.readableBytesView) + report.readableBytesView, to: self.path, mode: 0o600)
    }
}
