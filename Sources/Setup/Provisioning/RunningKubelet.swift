import Addresses
import FoundationEssentials

/// The kubelet process in this network namespace. Unlike its files, it shows which flags are in effect.
package struct RunningKubelet: Sendable, Equatable {
    /// The IPv4 address in its `--node-ip`.
    package let nodeIP: IPAddress?

    /// Nil for the command line of another program.
    package init?(command: [String]) {
        guard command.first?.split(separator: "/").last == "kubelet" else { return nil }
        let words = command.flatMap { $0.split(separator: "=", maxSplits: 1) }
        let value = words.lastIndex { $0 == "--node-ip" || $0 == "--node_ip" }.flatMap { words.dropFirst($0 + 1).first }
        nodeIP = value?.split(separator: ",").compactMap { IPAddress(String($0)) }.first { !$0.isIPv6 }
    }

    package static func find() -> RunningKubelet? {
        let namespace = { (pid: String) in try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(pid)/ns/net") }
        let (own, entries) = (namespace("self"), (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [])
        for pid in entries where Int(pid) != nil && namespace(pid) == own {
            let command = (try? FileChanges.read("/proc/\(pid)/cmdline"))?.text.split(separator: "\0").map(String.init)
            if let kubelet = RunningKubelet(command: command ?? []) { return kubelet }
        }
        return nil
    }
}
