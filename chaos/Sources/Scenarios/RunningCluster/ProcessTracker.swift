import AdminModel
import TestKit

/// Infers the lifetimes and resource usage of a running cluster's processes from their statuses.
final class ProcessTracker: Sendable {
    private struct State {
        var samples: [ProcessSample] = []
        var records: [ProcessRecord] = []
        /// Until when an exit of each member counts as caused by a fault.
        var exitExpectedUntil: [String: Double] = [:]
    }

    /// Seconds within which polling notices a new process.
    private static let detectionTime = 5.0

    private let state = MutexBox(State())

    var samples: [ProcessSample] { self.state.with { $0.samples } }
    var records: [ProcessRecord] { self.state.with { $0.records } }

    func faultBegan(on names: [String]) { self.expectExit(of: names, until: .infinity) }
    func faultEnded(on names: [String]) { self.expectExit(of: names, until: monotonicSeconds() + Self.detectionTime) }

    private func expectExit(of names: [String], until time: Double) {
        self.state.with { state in for name in names { state.exitExpectedUntil[name] = time } }
    }

    func observe(_ process: ProcessStatus, of name: String, at t: Double) {
        self.state.with { state in
            // A status does not include CPU time.
            state.samples.append(
                ProcessSample(t: t, name: name, memory: process.residentBytes, openFiles: process.openFds, cpu: 0))
            if let last = state.records.lastIndex(where: { $0.name == name }) {
                guard state.records[last].pid != process.pid else { return }
                state.records[last].ended = t
                state.records[last].wasExpected = t <= state.exitExpectedUntil[name] ?? 0
                state.records[last].end = "exited; see the journal of its host"
            }
            state.records.append(ProcessRecord(name: name, pid: process.pid, started: t))
        }
    }
}
