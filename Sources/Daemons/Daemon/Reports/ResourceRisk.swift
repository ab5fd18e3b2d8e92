import AdminModel
import TunnelTransport
import TunnelWire

/// A lack of disk, memory or socket buffers. The daemon's report and `doctor` both take its test and its words from here. Pure.
package enum ResourceRisk: Equatable, Sendable {
    case readOnlyDisk
    case fullDisk
    case nearlyFullDisk
    case memory(budget: Int)
    /// The kernel's limit for a socket's buffer has held a link back.
    case socketBuffer(sysctl: String)

    private static let diskReserve: Int = 1 << 20

    /// - Parameter isWritten: false for a client that has started on a read-only file system, and so keeps its state in memory.
    package static func of(_ disk: StateDisk, isWritten: Bool) -> ResourceRisk? {
        if disk.isReadOnly { return isWritten ? .readOnlyDisk : nil }
        if disk.freeBytes == 0 { return .fullDisk }
        return disk.freeBytes < Self.diskReserve ? .nearlyFullDisk : nil
    }

    package static func ofMemory(held: Int, budget: Int) -> ResourceRisk? {
        MemoryBudget.pressure(held: held, limit: budget) == .none ? nil : .memory(budget: budget)
    }

    /// Whether something fails already.
    package var isFault: Bool {
        switch self {
        case .readOnlyDisk, .fullDisk, .memory: true
        case .nearlyFullDisk, .socketBuffer: false
        }
    }

    /// Has no figure that moves, because a daemon sends its report again whenever that changes.
    package var message: String {
        switch self {
        case .readOnlyDisk: "the disk is read-only, so state cannot be saved"
        case .fullDisk: "the disk is full, so state cannot be saved"
        case .nearlyFullDisk: "the disk has less than \(HumanText.bytes(Self.diskReserve)) left for the state"
        case .memory(let budget): "the \(HumanText.bytes(budget)) for buffers are nearly exhausted, so new streams are refused"
        case .socketBuffer(let sysctl): "\(sysctl) has limited a link's throughput in the last hour"
        }
    }

    package var remedy: String {
        switch self {
        case .readOnlyDisk: "see dmesg for errors of the disk, and mount it writable again"
        case .fullDisk, .nearlyFullDisk: "free some space"
        case .memory: "look for stalled readers with gotunnelctl streams, or raise limits.memory_budget"
        case .socketBuffer(let sysctl):
            "run sysctl -w \(sysctl)='4096 131072 67108864', add that to /etc/sysctl.d, and run gotunnelctl upgrade"
        }
    }

    /// As a daemon reports it.
    package var finding: DaemonReport.Finding {
        let subject: String =
            switch self {
            case .readOnlyDisk, .fullDisk, .nearlyFullDisk: ReportedFinding.Risk.stateDirectory.rawValue
            case .memory: "memory_budget"
            case .socketBuffer(let sysctl): sysctl
            }
        return DaemonReport.Finding(subject, "\(self.message); \(self.remedy)")
    }
}
