import Foundation

extension ChildProcess {
    /// Starts a long-running program, which the kernel kills if this process dies.
    ///
    /// - Parameters:
    ///   - log: standard error is appended to this file.
    ///   - output: standard output is appended to this file; by default to `log`.
    ///   - environment: added to that of this process.
    ///   - leftovers: records the process group, so that the next run can clean up after a crash of this one.
    package static func start(
        _ command: [String], name: String, log: String, output: String? = nil, on host: TestHost = .loopback,
        environment: [String: String] = [:], limits: ProcessLimits = ProcessLimits(), leftovers: Leftovers? = nil
    ) throws -> ChildProcess {
        let wrapped = host.command(["setpriv", "--pdeathsig", "KILL", "--"] + limits.command + command)
        let marked = environment.merging([RunMark.variable: RunMark.own.text]) { $1 }
        let process = try SpawnThread.shared.run {
            try ChildProcess(wrapped, name: name, output: output ?? log, log: log, environment: marked)
        }
        if let start = ProcessTable.startTime(of: process.pid) { try? leftovers?.note(.group(process.pid, start: start)) }
        return process
    }

    /// Starts a long-running program with its output in `NAME.out` and `NAME.log` of `folder`.
    package static func start(_ command: [String], name: String, in folder: TemporaryFolder) throws -> ChildProcess {
        try self.start(command, name: name, log: folder["\(name).log"], output: folder["\(name).out"])
    }
}

/// A thread that lives as long as this process. PR_SET_PDEATHSIG fires when the parent *thread* exits (prctl(2)), and the
/// threads of a pool exit when they are idle.
private final class SpawnThread: Sendable {
    static let shared = SpawnThread()

    private let jobs = MutexBox<[@Sendable () -> Void]>([])
    private let pending = DispatchSemaphore(value: 0)

    private init() {
        Thread.detachNewThread { [self] in
            while true {
                self.pending.wait()
                self.jobs.with { $0.removeFirst() }()
            }
        }
    }

    func run(_ spawn: @escaping @Sendable () throws -> ChildProcess) throws -> ChildProcess {
        let result = MutexBox<Result<ChildProcess, any Error>>(.failure(CancellationError()))
        let done = DispatchSemaphore(value: 0)
        self.jobs.with { jobs in
            jobs.append {
                result.with { $0 = Result(catching: spawn) }
                done.signal()
            }
        }
        self.pending.signal()
        done.wait()
        return try result.with { $0 }.get()
    }
}
