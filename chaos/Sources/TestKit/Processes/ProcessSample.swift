import Glibc

/// The resource usage of a process at one instant.
package struct ProcessSample: Codable, Sendable, Equatable {
    /// In `monotonicSeconds()`.
    package var t: Double
    package var name: String
    /// Resident bytes.
    package var memory: Int
    package var openFiles: Int
    /// CPU seconds since its start.
    package var cpu: Double

    package init(t: Double, name: String, memory: Int, openFiles: Int, cpu: Double) {
        self.t = t
        self.name = name
        self.memory = memory
        self.openFiles = openFiles
        self.cpu = cpu
    }

    /// Nil if the process has exited or may not be inspected.
    package init?(of pid: pid_t, name: String, at t: Double) {
        guard let memory = ProcessTable.residentBytes(of: pid), let cpu = ProcessTable.cpuSeconds(of: pid),
            let descriptors = ProcessTable.descriptors(of: pid)
        else { return nil }
        self.init(t: t, name: name, memory: memory, openFiles: descriptors.count, cpu: cpu)
    }
}
