import AdminModel
import AdminServer
import Foundation
import Glibc
import Instruments
import Logging
import Observability
import ServiceLifecycle
import Settings
import Systemd
import TunnelTransport
import TunnelWire
import UnixSignals

/// Runs a daemon process, from the command line to the exit code.
package struct DaemonProgram<Settings: DaemonSettings>: Sendable {
    package typealias Load = @Sendable (_ path: String, ConfigEnvironment) throws(SettingsError) -> LoadedSettings<Settings>
    package typealias Validate = @Sendable (LoadedSettings<Settings>, ConfigEnvironment, Check) throws -> Void
    package typealias MayFollow = @Sendable (Settings) async throws -> Void
    package typealias Make =
        @Sendable (LoadedSettings<Settings>, ConfigEnvironment, InheritedState, Logger) async throws -> any DaemonService

    private let name: String
    private let load: Load
    private let validate: Validate
    private let mayFollow: MayFollow
    private let make: Make
    private let handoffKinds: Set<HandoffKind>

    /// - Parameters:
    ///   - name: the program's name, for the log.
    ///   - handoffKinds: the handoff records that it understands, besides the common ones.
    ///   - validate: throws what would make `make` fail, as far as that can be known without starting.
    ///   - mayFollow: before a live upgrade, throws if other machines would suffer from it.
    package init(
        name: String, handoffKinds: Set<HandoffKind>, load: @escaping Load, validate: @escaping Validate,
        mayFollow: @escaping MayFollow = { _ in }, make: @escaping Make
    ) {
        self.name = name
        self.validate = validate
        self.mayFollow = mayFollow
        self.handoffKinds = handoffKinds
        self.load = load
        self.make = make
    }

    /// A check to run instead of serving.
    package enum Check: Sendable {
        /// Validates the configuration and the secrets, certificates and state that it names. Writes nothing.
        case configuration
        /// Preflight for a live upgrade: also tries the state directory and the ports.
        case start
    }

    /// Runs until a signal stops the daemon. Returns the exit code (sysexits.h).
    ///
    /// - Parameter configuration: the value of `--config`.
    package func run(configuration: String?, check: Check?, environment: [String: String]) async -> Int32 {
        Memory.tune()
        OpenFileLimit.raise()
        // Read now: an upgrade replaces the file, and must execute the same path.
        let program = self.ownProgram
        let inheritedState: InheritedState
        do throws(SystemdError) {
            inheritedState = try InheritedState.receive(program: self.name, known: self.handoffKinds)
        } catch {
            Self.printError("\(self.name) cannot use the environment passed by the service manager: \(error)")
            return StartupError.Code.internalError.rawValue
        }
        let configEnvironment = ConfigEnvironment.current(environment: environment)
        let loaded: LoadedSettings<Settings>
        do throws(SettingsError) {
            loaded = try self.load(try ConfigLocator.locate(argument: configuration, in: configEnvironment), configEnvironment)
        } catch {
            for line in error.lines { Self.printError(line) }
            return StartupError.Code.configuration.rawValue
        }
        if let check {
            for notice in loaded.notices { print(notice.rendered) }
            do {
                try self.validate(loaded, configEnvironment, check)
                if check == .start {
                    try Self.expectName(environment[NextProgram.nameVariable], loaded.settings)
                    try ListenCheck.checkPorts(loaded.settings.listeners, running: environment[ListenCheck.variable] ?? "")
                    try await self.mayFollow(loaded.settings)
                } else {
                    try ListenCheck.checkAddresses(loaded.settings.listeners)
                }
            } catch { return self.report(error) }
            print("\(loaded.path): ok")
            return 0
        }
        // Keep the token from child processes.
        unsetenv(SecretSource.variable)
        let setup = NextProgram.Setup(
            name: self.name, program: program, arguments: CommandLine.arguments, environment: environment,
            configuration: loaded.path, ownName: loaded.settings.name)
        return await self.serve(loaded, configEnvironment, inheritedState, setup)
    }

    /// Peers know a session by the name of its process, so an upgrade cannot change the name.
    private static func expectName(_ running: String?, _ settings: Settings) throws {
        guard let running, running != settings.name else { return }
        throw StartupError(
            "name: \(settings.name) cannot take over the connections of \(running); change the name back to \(running), or stop and start the service",
            .configuration)
    }

    /// The path to execute on upgrade. Prefers `argv[0]`, because a symlink may point to a newer version by then.
    private var ownProgram: String {
        if let called = CommandLine.arguments.first, called.hasPrefix("/") { return called }
        guard let file = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe") else {
            return CommandLine.arguments.first ?? ""
        }
        // An installed daemon is a link to the gotunnelctl beside it, which acts as the daemon only under the link's name.
        return file.hasSuffix("/gotunnelctl") ? file.dropLast("gotunnelctl".count) + self.name : file
    }

    private func serve(
        _ loaded: LoadedSettings<Settings>, _ configEnvironment: ConfigEnvironment, _ inheritedState: InheritedState,
        _ setup: NextProgram.Setup
    ) async -> Int32 {
        let registry: MetricsRegistry = .process
        let journal = DaemonLog.bootstrap(loaded.settings.log)
        defer { journal?.flush(timeout: .seconds(1)) }
        let events = RecentEvents()
        let logger = events.recording(Logger(label: self.name))
        let supervisor = Supervisor(inheritedState.manager, logger: logger)
        supervisor.logStartup()
        inheritedState.logStartup(logger)
        inheritedState.sockets.logProblems(logger)
        for notice in loaded.notices { logger.notice("configuration", metadata: ["note": "\(notice.rendered)"]) }
        Self.chooseCongestionControl(loaded.settings.congestionControl, logger)
        do {
            let metrics = DaemonMetrics(registry: registry)
            metrics.observeProcess()
            // A server's links are only ever active, but it exports every state.
            for state in LinkStatus.State.allCases { TransportMetrics.links(state: state.rawValue).set(0) }
            let daemon = try await self.make(loaded, configEnvironment, inheritedState, logger)
            let sockets = try Self.adminSockets(loaded.settings.admin, of: daemon, inheritedState, logger)
            inheritedState.handoff?.finish(logger)
            daemon.observe(metrics)
            daemon.certificates.observe(metrics)
            supervisor.observe(metrics)
            let upgrades = UpgradeCoordinator(setup, supervisor: supervisor, journal: journal, logger: logger)
            let admin = AdminServer(
                source: daemon.admin, lifecycle: upgrades, registry: registry, events: events, listeners: sockets.listeners,
                late: { await sockets.late?.open() },
                password: loaded.settings.admin.password.map { source in
                    { @Sendable in try source.read(in: configEnvironment).reveal() }
                },
                logger: logger)
            let group = self.group(daemon, admin, supervisor, logger)
            upgrades.serve(daemon, admin: sockets) { await group.triggerGracefulShutdown() }
            if setup.environment[UpgradeCoordinator.endingVariable] != nil { await group.triggerGracefulShutdown() }
            // Not a service of the group, which would wait for it at a shutdown: it may be stuck on the disk or in a lookup.
            let watch = self.restartWatch(of: daemon, loaded, configEnvironment, logger)
            let watching: Task<Void, Never> = Task { await watch.run() }
            defer { watching.cancel() }
            Task { await EarlySignals.deliver() }
            try await group.run()
            watching.cancel()
            await upgrades.finish()
            // The watchdog must not probe event loops that have shut down.
            supervisor.stopWatching()
            // The admin API queries the event loops until it stops, so they go last.
            await daemon.end()
            return 0
        } catch {
            // Send RST on exit, so that truncated data is not mistaken for EOF.
            OpenDescriptors.resetAll()
            return self.report(error)
        }
    }

    private func restartWatch(
        of daemon: any DaemonService, _ loaded: LoadedSettings<Settings>, _ configEnvironment: ConfigEnvironment, _ logger: Logger
    ) -> RestartWatch<Settings> {
        RestartWatch(daemon: daemon, program: self.name, running: loaded, logger: logger) {
            try self.load(loaded.path, configEnvironment)
        } validate: {
            try self.validate($0, configEnvironment, .configuration)
            try ListenCheck.checkAddresses($0.settings.listeners)
        }
    }

    /// Bound last, so that a daemon that fails to start leaves no socket. After a handoff, a failure here is not worth dropping the
    /// inherited connections.
    private static func adminSockets(
        _ settings: AdminSettings, of daemon: any DaemonService, _ state: InheritedState, _ logger: Logger
    ) throws -> AdminSockets {
        try AdminSockets(
            settings, inherited: state.sockets, runsReadOnly: Settings.runsReadOnly, logger: logger,
            addressProblem: daemon.adminAddressProblem
        ) { error in
            guard state.handoff != nil else { throw error }
            logger.error("admin API cannot listen; fix the cause and restart the service", metadata: ["reason": "\(error)"])
        }
    }

    private static func chooseCongestionControl(_ setting: String, _ logger: Logger) {
        CongestionControl.choose(setting)
        guard let problem = CongestionControl.problem(with: setting) else { return }
        // Not fatal: a missing kernel module must not cut a worker off.
        logger.log(level: setting == "auto" ? .info : .warning, "congestion control", metadata: ["note": "\(problem)"])
    }

    /// Prints why the daemon cannot start. Returns the exit code.
    private func report(_ error: any Error) -> Int32 {
        switch error {
        case let error as AdminListenerError:
            Self.printError(error.description)
            return error.exitCode
        case let error as StartupError:
            Self.printError(error.description)
            return error.code.rawValue
        default:
            Self.printError("\(self.name) cannot start: \(error)")
            return StartupError.exitCode(for: error)
        }
    }

    private func group(
        _ daemon: any DaemonService, _ admin: AdminServer, _ supervisor: Supervisor, _ logger: Logger
    ) -> ServiceGroup {
        // Services stop in reverse order, so the admin API and the service manager see the whole drain.
        let services: [any Service] = [
            Supervision(daemon: daemon, supervisor: supervisor), admin, daemon.certificates,
            ReloadOnHangUp(daemon: daemon, supervisor: supervisor, logger: logger), daemon,
        ]
        var configuration = ServiceGroupConfiguration(
            services: services.map {
                .init(service: $0, successTerminationBehavior: .gracefullyShutdownGroup, failureTerminationBehavior: .cancelGroup)
            }, gracefulShutdownSignals: [.sigterm, .sigint], logger: .quiet)
        // Longer than the maximum drain_timeout, one day.
        configuration.maximumGracefulShutdownDuration = .seconds(90_000)
        return ServiceGroup(configuration: configuration)
    }

    private static func printError(_ line: String) {
        FileHandle.standardError.write(Data((line + "\n").utf8))
    }
}

extension Logger {
    /// For a library whose own messages would only repeat ours.
    fileprivate static var quiet: Logger {
        Logger(label: "lifecycle", factory: { _ in SwiftLogNoOpLogHandler() })
    }
}
