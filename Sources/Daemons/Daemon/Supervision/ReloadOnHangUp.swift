import Logging
import ServiceLifecycle
import UnixSignals

/// Reloads the configuration on SIGHUP.
///
/// Does not send RELOADING=1: systemd stops a reloading unit without running its `ExecStop=` (see its `service_stop`), so a
/// restart at that moment would lose all connections.
struct ReloadOnHangUp: Service {
    let daemon: any DaemonService
    let supervisor: Supervisor
    let logger: Logger

    func run() async throws {
        let signals = await UnixSignalsSequence(trapping: .sighup).cancelOnGracefulShutdown()
        for await _ in signals {
            await self.reload()
            self.supervisor.status(await self.daemon.statusLine())
        }
    }

    private func reload() async {
        do {
            let lines = try await self.daemon.reload()
            if lines.isEmpty { self.logger.notice("configuration reloaded", metadata: ["change": "none"]) }
        } catch is PartialReload {
            self.logger.error("reload failed in part; what failed is tried again", metadata: .event(.reloadFailed))
        } catch {
            for line in String(describing: error).split(separator: "\n") {
                self.logger.error(
                    "reload failed; keeping the old configuration", metadata: .event(.reloadFailed).with("problem", "\(line)"))
            }
        }
    }
}
