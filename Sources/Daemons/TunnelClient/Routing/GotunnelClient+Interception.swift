import Daemon
import Intercept
import Logging
import NIOCore
import Settings
import Support

extension GotunnelClient {
    private static let key = "client.kubernetes"

    /// Checks the prerequisites and binds the listeners. The rules are installed once a server announces the addresses.
    func startInterception() async throws -> RuleEnforcer? {
        let settings = self.settings.withLock { $0 }
        let marker = InterceptMarker(directory: settings.stateDirectory)
        guard let intercept = settings.kubernetes?.intercept, intercept.isEnabled else {
            marker.replace(with: nil, logger: self.log)
            return nil
        }
        do {
            let enforcer = try RuleEnforcer(intercept, marker: marker, logger: self.log)
            if intercept.includesApiserver {
                try await self.onLoop { $0.intercepted.listen(port: intercept.port, hasIPv6: enforcer.hasIPv6) }.get()
                try await self.onLoop { $0.interception = Interception(enforcer, logger: self.log) }
            }
            try await self.onLoop { $0.podListeners?.listen(port: intercept.podPort, hasIPv6: enforcer.hasIPv6) }?.get()
            // Only after binding: if another client holds the listener, the rules are that client's.
            marker.replace(with: intercept, logger: self.log)
            self.problems.withLock { $0[Self.key] = nil }
            return enforcer
        } catch {
            // Not worth dropping inherited connections, or an exposure that may be the only way to repair the machine.
            guard self.handoff != nil || !settings.exposures.isEmpty || !settings.forwards.isEmpty || self.isRunning else {
                throw StartupError("client.kubernetes: \(error)", .configuration)
            }
            // `onLoop` fails only after the event loop has ended.
            try? await self.onLoop { $0.closeInterception() }
            guard self.problems.withLock({ $0.updateValue("\(error)", forKey: Self.key) }) != "\(error)" else { return nil }
            self.log.error("cannot intercept the apiserver's addresses", metadata: ["reason": "\(error)"])
            return nil
        }
    }

    /// Runs until cancelled, then removes the rules. If the start has failed, it is repeated first.
    func intercept(by started: RuleEnforcer?) async {
        var enforcer = started
        while enforcer == nil, self.problems.withLock({ $0[Self.key] != nil }) {
            guard await Task.pause(for: .seconds(5)), !self.isDraining else { return }
            // `startInterception` records its own failure in the status.
            enforcer = try? await self.startInterception()
        }
        guard let enforcer else { return }
        // `onLoop` fails only after the event loop has ended.
        let apiserver = try? await self.onLoop { $0.interception }
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await apiserver?.run(on: self.eventLoop) }
            tasks.addTask { await self.pods?.run(enforcer) }
            await enforcer.run()
        }
    }
}
