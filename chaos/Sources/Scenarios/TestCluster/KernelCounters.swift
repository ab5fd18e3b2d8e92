import Foundation

/// What the kernel has counted for TCP connections.
enum KernelCounters {
    /// A counter of the network namespace of a process, such as `PassiveOpens` or `ListenOverflows`.
    static func value(_ name: String, of pid: pid_t) throws -> Int? {
        let tables = try ["snmp", "netstat"].map { try String(contentsOfFile: "/proc/\(pid)/net/\($0)", encoding: .utf8) }
        return self.value(name, in: tables.joined())
    }

    /// - Parameter text: pairs of lines, the first with names and the second with their values.
    static func value(_ name: String, in text: String) -> Int? {
        let rows = text.split(separator: "\n").filter { $0.hasPrefix("Tcp") }.map { $0.split(separator: " ") }
        return zip(rows, rows.dropFirst()).flatMap { zip($0, $1) }.first { $0.0 == name }.flatMap { Int($0.1) }
    }
}

/// The payload of the established TCP connections of one process.
struct SocketBytes: Equatable {
    var received = 0
    var sent = 0
    var connections = 0

    /// Parses the output of `ss -tnipH`: a line for each connection, then an indented one with its statistics.
    init(ss text: String, pid: pid_t) {
        var isOwn = false
        for line in text.split(separator: "\n") {
            if line.first?.isWhitespace == false {
                isOwn = line.hasPrefix("ESTAB") && line.contains("pid=\(pid),")
                if isOwn { self.connections += 1 }
            }
            for word in line.split(whereSeparator: \.isWhitespace) where isOwn {
                let parts = word.split(separator: ":", maxSplits: 1)
                guard parts.count == 2, let value = Int(parts[1]) else { continue }
                if parts[0] == "bytes_received" { self.received += value }
                if parts[0] == "bytes_sent" { self.sent += value }
            }
        }
    }
}
