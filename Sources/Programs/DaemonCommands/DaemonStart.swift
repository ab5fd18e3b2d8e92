import ArgumentParser
import Daemon

extension AsyncParsableCommand {
    /// On the main actor, so that it begins before the main thread is given to Dispatch.
    @MainActor package static func startDaemon() async {
        EarlySignals.receive()
        await self.main()
    }
}
