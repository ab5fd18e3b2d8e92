import AdminModel
import Logging
import NIOPosix
import Settings
import StateFiles
import Support
import TunnelTransport
import TunnelWire

/// Looks for the faults that a running daemon does not feel until it restarts: a file that no longer loads, a unit that is not
/// enabled, a full disk and a dead resolver. The driver of a `RiskSchedule`.
struct RestartWatch<Settings: DaemonSettings>: Sendable {
    let daemon: any DaemonService
    /// Such as `gotunnel-client`.
    let program: String
    let running: LoadedSettings<Settings>
    let logger: Logger
    let load: @Sendable () throws -> LoadedSettings<Settings>
    /// Reads the certificates and the state too, which costs more than `load`.
    let validate: @Sendable (LoadedSettings<Settings>) throws -> Void

    /// Runs until it is cancelled.
    func run() async {
        // A thread of its own, so that a stalled disk holds up nothing else.
        let disk = NIOThreadPool(numberOfThreads: 1)
        disk.start()
        defer { disk.shutdownGracefully { _ in } }
        let directory: String = self.running.settings.stateDirectory
        // The pool fails only once this task is cancelled.
        guard let isInMemory = try? await disk.runIfActive({ StateFile.isReadOnly(directory) }) else { return }
        var schedule = RiskSchedule()
        var validated: Settings? = self.running.settings
        while await Task.pause(for: schedule.pause(heartbeatInterval: self.daemon.heartbeatInterval)) {
            let known: Settings? = schedule.isThorough ? nil : validated
            guard let (files, space) = try? await disk.runIfActive({ (self.checkFiles(known), StateDisk(directory)) }) else {
                return
            }
            validated = files.valid
            let diskRisk: ResourceRisk? = space.flatMap { ResourceRisk.of($0, isWritten: !isInMemory) }
            let found: [DaemonReport.Finding?] = [
                files.risk, await self.unitRisk(), diskRisk?.finding, await self.resolverRisk(),
            ]
            let earlier: [DaemonReport.Finding] = self.daemon.restartRisks.current
            let confirmed: [DaemonReport.Finding] = schedule.confirm(found.compactMap(\.self))
            self.daemon.restartRisks.replace(with: confirmed)
            for risk in confirmed where !earlier.contains(where: { $0.subject == risk.subject }) {
                self.logger.warning("a restart may fail", metadata: ["subject": "\(risk.subject)", "reason": "\(risk.message)"])
            }
        }
    }

    /// The finding leaves the machine, so it names only the place of a mistake. An error's text may quote a secret.
    /// - Parameter known: settings that need no validation.
    private func checkFiles(_ known: Settings?) -> (valid: Settings?, risk: DaemonReport.Finding?) {
        let consequence = "so \(self.program) would not start again; run gotunnelctl config check there"
        do {
            let loaded: LoadedSettings<Settings> = try self.load()
            if loaded.settings != known { try self.validate(loaded) }
            return (loaded.settings, nil)
        } catch {
            let problem: Problem? = (error as? SettingsError)?.problems.first
            let place: String = (problem?.file ?? self.running.path) + (problem?.line.map { ", line \($0)," } ?? "")
            return (nil, .init(.configuration, "\(place) or what it names is missing or invalid, \(consequence)"))
        }
    }

    private func unitRisk() async -> DaemonReport.Finding? {
        guard let unit = SystemdUnit(reading: self.running.path), unit.runsThisProcess, !unit.isPlainlyEnabled,
            let obstacle = await unit.obstacle(timeout: .seconds(5))
        else { return nil }
        return .init(.unit, "\(unit.describe(obstacle)); run \(unit.command(toEnableDespite: obstacle)) there")
    }

    private func resolverRisk() async -> DaemonReport.Finding? {
        for name in await self.daemon.dialledNames().withoutDuplicates().sorted() {
            do {
                _ = try await NameResolver.ofTargets.resolve(host: name, port: 0, on: MultiThreadedEventLoopGroup.singleton.any())
                    .get()
            } catch {
                return .init(.dns, "\(error); correct its DNS record, or /etc/resolv.conf there")
            }
        }
        return nil
    }
}
