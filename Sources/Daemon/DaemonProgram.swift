import AdminServer
import Foundation
import Logging
import Metrics
import Observability
import ServiceLifecycle
import Settings
import Systemd
import TunnelTransport
import TunnelWire
import UnixSignals

#if canImport(Glibc)
import Glibc
#endif

/// The life of a daemon's process, from the command line to the exit code.
package struct DaemonProgram<Settings: DaemonSettings>: Sendable {
    package typealias Load = @Sendable (_ path: String, ConfigEnvironment) throws(SettingsError) -> LoadedSettings<Settings>
    package typealias Examine = @Sendable (LoadedSettings<Settings>, ConfigEnvironment, Check) throws -> Void
    package typealias Make =
        @Sendable (LoadedSettings<Settings>, ConfigEnvironment, InheritedState, Logger) async throws -> any DaemonService

    private let name: String
    private let load: Load
    private let examine: Examine
    private let make: Make
    private let handoffKinds: Set<HandoffKind>

    /// - Parameters:
    ///   - name: the program's, for the log.
    ///   - handoffKinds: the records of a handoff that it understands, besides those that all have.
    ///   - examine: throws what would keep `make` from succeeding, as far as reading shows it.
    package init(
        name: String, handoffKinds: Set<HandoffKind>, load: @escaping Load, examine: @escaping Examine, make: @escaping Make
    ) {
        self.name = name
        self.examine = examine
        self.handoffKinds = handoffKinds
        self.load = load
        self.make = make
    }

    /// What to say instead of serving.
    package enum Check: Sendable {
        /// Whether the configuration is valid, with the secrets, certificates and state that it names. Nothing is written.
        case configuration
        /// The same for the running process's successor: the state directory and the ports are tried too.
        case start
    }

    /// Runs until a signal ends it. Returns the exit code (sysexits.h).
    ///
    /// - Parameters:
    ///   - configuration: what `--config` said.
    package func run(configuration: String?, check: Check?, environment: [String: String]) async -> Int32 {
        Memory.tune()
        OpenFileLimit.raise()
        // What stands here now is what the next program is to be started with.
        let program = Self.ownProgram
        let inheritedState: InheritedState
        do throws(SystemdError) {
            inheritedState = try InheritedState.receive(program: self.name, known: self.handoffKinds)
        } catch {
            Self.say("\(self.name) cannot take over what the service manager gave it: \(error)")
            return StartupError.Code.internalError.rawValue
        }
        let configEnvironment = ConfigEnvironment.current(environment: environment)
        let loaded: LoadedSettings<Settings>
        do throws(SettingsError) {
            loaded = try self.load(try ConfigLocator.locate(argument: configuration, in: configEnvironment), configEnvironment)
        } catch {
            for line in error.lines { Self.say(line) }
            return StartupError.Code.configuration.rawValue
        }
        if let check {
            for notice in loaded.notices { print(notice.rendered) }
            do {
                try self.examine(loaded, configEnvironment, check)
                if check == .start {
                    try Self.expectName(environment[NextProgram.nameVariable], loaded.settings)
                    // Version 0.1.0 does not say which ports are its own.
                    if let running = environment[ListenCheck.variable] {
                        try ListenCheck.checkPorts(loaded.settings.listeners, running: running)
                    }
                } else {
                    try ListenCheck.checkAddresses(loaded.settings.listeners)
                }
            } catch { return self.report(error) }
            print("\(loaded.path): ok")
            return 0
        }
        // From here on the secret is known to this process alone.
        unsetenv(SecretSource.variable)
        let setup = NextProgram.Setup(
            name: self.name, program: program, arguments: CommandLine.arguments, environment: environment,
            configuration: loaded.path, ownName: loaded.settings.name)
        return await self.serve(loaded, configEnvironment, inheritedState, setup)
    }

    /// The other ends know the sessions that are to go on by the name of the process that has them.
    private static func expectName(_ running: String?, _ settings: Settings) throws {
        guard let running, running != settings.name else { return }
        throw StartupError(
            "name: \(settings.name) could not go on with the connections of \(running): name it \(running) again, or stop and start it",
            .configuration)
    }

    /// Where the program of the successor will be: what was called, because a link may lead to a newer version by then.
    private static var ownProgram: String {
        if let called = CommandLine.arguments.first, called.hasPrefix("/") { return called }
        return (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? CommandLine.arguments.first ?? ""
    }

    private func serve(
        _ loaded: LoadedSettings<Settings>, _ configEnvironment: ConfigEnvironment, _ inheritedState: InheritedState,
        _ setup: NextProgram.Setup
    ) async -> Int32 {
        let registry = MetricsRegistry()
        let journal = DaemonLog.bootstrap(loaded.settings.log)
        defer { journal?.flush(timeout: .seconds(1)) }
        MetricsSystem.bootstrap(RegistryMetricsFactory(registry))
        let logger = Logger(label: self.name)
        let supervisor = Supervisor(inheritedState.manager, logger: logger)
        supervisor.announce()
        inheritedState.announce(logger)
        for notice in loaded.notices { logger.notice("configuration", metadata: ["note": "\(notice.rendered)"]) }
        Self.chooseCongestionControl(loaded.settings.congestionControl, logger)
        do {
            let metrics = TunnelMetrics(registry: registry)
            metrics.observeProcess()
            let daemon = try await self.make(loaded, configEnvironment, inheritedState, logger)
            // Only a daemon that can be has a socket. One that has connections does not give them up for it.
            let sockets = try AdminSockets(loaded.settings.admin, inherited: inheritedState.sockets) { error in
                guard inheritedState.handoff != nil else { throw error }
                logger.error(
                    "the admin API does not listen; restart the service when that is mended", metadata: ["reason": "\(error)"])
            }
            inheritedState.handoff?.finish(logger)
            daemon.observe(metrics)
            daemon.certificates.observe(metrics)
            supervisor.observe(metrics)
            let upgrades = UpgradeCoordinator(setup, supervisor: supervisor, journal: journal, logger: logger)
            let admin = AdminServer(
                source: daemon.admin, lifecycle: upgrades, registry: registry, listeners: sockets.listeners, logger: logger)
            let group = self.group(daemon, admin, supervisor, logger)
            upgrades.serve(daemon, admin: sockets) { await group.triggerGracefulShutdown() }
            if setup.environment[UpgradeCoordinator.endingVariable] != nil { await group.triggerGracefulShutdown() }
            try await group.run()
            await upgrades.finish()
            // Its questions would go to event loops that are gone.
            supervisor.stopWatching()
            // Not before the admin API has ended, which asks it things to the last.
            await daemon.end()
            return 0
        } catch {
            // The kernel would close connections in order, as if all had been said.
            OpenDescriptors.resetAll()
            return self.report(error)
        }
    }

    private static func chooseCongestionControl(_ setting: String, _ logger: Logger) {
        CongestionControl.choose(setting)
        guard let problem = CongestionControl.problem(with: setting) else { return }
        // No reason not to start: a kernel without the module must not cut a worker off.
        logger.log(level: setting == "auto" ? .info : .warning, "congestion control", metadata: ["note": "\(problem)"])
    }

    /// Says why it does not start. Returns the exit code.
    private func report(_ error: any Error) -> Int32 {
        switch error {
        case let error as AdminListenerError:
            Self.say(error.description)
            return error.exitCode
        case let error as StartupError:
            Self.say(error.description)
            return error.code.rawValue
        default:
            Self.say("\(self.name) cannot start: \(error)")
            return StartupError.exitCode(for: error)
        }
    }

    private func group(
        _ daemon: any DaemonService, _ admin: AdminServer, _ supervisor: Supervisor, _ logger: Logger
    ) -> ServiceGroup {
        // Services end in reverse: the admin API shows the drain to its end, and the service manager hears of it.
        let services: [any Service] = [
            Supervision(daemon: daemon, supervisor: supervisor), admin, daemon.certificates,
            ReloadOnHangUp(daemon: daemon, supervisor: supervisor, logger: logger), daemon,
        ]
        var configuration = ServiceGroupConfiguration(
            services: services.map {
                .init(service: $0, successTerminationBehavior: .gracefullyShutdownGroup, failureTerminationBehavior: .cancelGroup)
            }, gracefulShutdownSignals: [.sigterm, .sigint], logger: .quiet)
        // More than the longest drain, a day.
        configuration.maximumGracefulShutdownDuration = .seconds(90_000)
        return ServiceGroup(configuration: configuration)
    }

    private static func say(_ line: String) {
        FileHandle.standardError.write(Data((line + "\n").utf8))
    }
}

extension Logger {
    /// For a library whose own messages would only repeat ours.
    fileprivate static var quiet: Logger {
        Logger(label: "lifecycle", factory: { _ in SwiftLogNoOpLogHandler() })
    }
}
