import Foundation
import Support
import TestKit

/// One host's use of a real apiserver: gets, lists and a watch. The rates are low because each kubectl process costs at least
/// 100 ms of CPU.
struct KubectlTraffic: Sendable {
    private static let timeout = Duration.seconds(10)

    let who: String
    let host: TestHost
    let plane: ControlPlane
    let kubeconfig: String
    let record: @Sendable (Observation) -> Void

    private var kubectl: KubectlCommand {
        KubectlCommand(program: self.plane.programs.kubectl, kubeconfig: self.kubeconfig, timeout: Self.timeout)
    }

    /// Runs until the task is cancelled. Commands that are interrupted by that are not recorded.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask {
                await atFixedRate(every: .seconds(2)) {
                    await self.request("get", self.kubectl.getTicker(), KubectlObjects.check(ticker:))
                }
            }
            group.addTask {
                await atFixedRate(every: .seconds(10)) {
                    await self.request("list", self.kubectl.listBlocks(), KubectlObjects.check(list:))
                }
            }
            var sequence = KubectlSequence()
            await repeatedly(pausing: .milliseconds(500)) { await self.watch(&sequence) }
        }
    }

    private func request(_ verb: String, _ command: [String], _ check: ([UInt8]) -> IntegrityError?) async {
        let start = monotonicSeconds()
        // kubectl enforces the timeout itself; this one is for a kubectl that hangs.
        let outcome = await ProgramCaller().call(self.host.command(command), within: Self.timeout + .seconds(5))
        guard !Task.isCancelled else { return }
        let took = monotonicSeconds() - start
        if let failure = outcome.failure {
            self.note(.failed, at: start, took: took, why: "\(verb): \(failure)")
        } else if let error = check(outcome.output) {
            self.note(.harm, at: start + took, why: "\(verb): \(error.why)", harm: error.harm, count: 1)
        } else {
            self.note(.done, at: start, took: took)
        }
    }

    /// Follows one `kubectl get --watch` until it exits.
    private func watch(_ sequence: inout KubectlSequence) async {
        let (name, start) = ("kubectl-\(self.who)", monotonicSeconds())
        let file = self.plane.layout.file("\(name).out")
        try? FileManager.default.removeItem(atPath: file)
        let process: ChildProcess
        do { process = try ChildProcess.start(self.kubectl.watchTicker(), name: name, log: file, on: self.host) } catch {
            return self.note(.failed, at: start, took: 0, why: "watch: \(error)")
        }
        defer { process.signal(SIGKILL) }
        sequence.begin()
        var (output, isOpen, lastMessage) = (LineTail(file), false, String?.none)
        while !Task.isCancelled {
            // Checked before reading, so that the last lines of a process that has exited are not missed.
            let (end, now) = (process.end, monotonicSeconds())
            for line in output.newLines() {
                guard let tick = KubectlTick(line) else {
                    lastMessage = PrintableText.clean(line)
                    continue
                }
                if let error = sequence.take(tick.number) {
                    self.note(.harm, at: now, why: "watch: number \(tick.number)", harm: error.harm, count: error.count)
                }
                // The first line is the current state, which may be old; only changes can be late.
                if isOpen {
                    self.note(.flow, at: now, took: max(0, now - tick.at), count: 1)
                } else {
                    self.note(.opened, at: start, took: now - start)
                }
                isOpen = true
            }
            // Not `failed`: a healthy watch has no `done` to count it against.
            if let end { return self.note(.ended, at: now, took: now - start, why: "watch: \(lastMessage ?? end.description)") }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }

    private func note(
        _ what: Observation.What, at t: Double, took: Double? = nil, why: String? = nil, harm: Observation.Harm? = nil,
        count: Int? = nil
    ) {
        self.record(
            Observation(
                t: t, who: self.who, kind: .kubectl, http: "2", what: what, took: took, why: why, harm: harm, count: count))
    }
}
