import FoundationEssentials

enum OwnExecutable {
    static var path: String { (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? "gotunnelctl" }
}
