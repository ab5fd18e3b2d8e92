import Daemon
import Intercept
import Logging
import NIOCore
import Netlink
import Settings
import Support

extension GotunnelClient {
    private static let key = "client.kubernetes"

    /// Returns nil if TPROXY is not needed yet, or could not be started.
    func startInterception() async throws -> RuleEnforcer? {
        let settings: ClientSettings = self.settings.withLock { $0 }
        if settings.kubernetes?.interceptsApiserver ?? false {
            try await self.onLoop { $0.interception = Interception(logger: self.log) }
        }
        let marker = InterceptMarker(directory: settings.stateDirectory)
        // The connections that the previous process has intercepted need its rules for as long as they last.
        let inheritsDiverted: Bool =
            self.handoff != nil && marker.includesApiserver && settings.kubernetes?.interceptsApiserver == true
        guard settings.kubernetes?.needsDiversion ?? false || inheritsDiverted else {
            marker.replace(with: nil, logger: self.log)
            return nil
        }
        return try await self.startDiversion()
    }

    /// Checks the prerequisites and binds the listeners. The rules are installed once a server announces the addresses.
    private func startDiversion() async throws -> RuleEnforcer? {
        let settings: ClientSettings = self.settings.withLock { $0 }
        let marker = InterceptMarker(directory: settings.stateDirectory)
        guard let intercept = settings.kubernetes?.intercept else { return nil }
        do {
            let enforcer = try RuleEnforcer(intercept, marker: marker, logger: self.log)
            if intercept.includesApiserver {
                try await self.onLoop { $0.intercepted.listen(port: intercept.port, hasIPv6: enforcer.hasIPv6) }.get()
            }
            try await self.onLoop { $0.podListeners?.listen(port: intercept.podPort, hasIPv6: enforcer.hasIPv6) }?.get()
            // Only after binding: if another client holds the listener, the rules are that client's.
            marker.replace(with: intercept, logger: self.log)
            self.problems.withLock { $0[Self.key] = nil }
            try await self.onLoop { $0.interception?.divert(by: enforcer) }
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

    /// Runs until cancelled, then removes the rules of TPROXY. If their start has failed, it is repeated first.
    func intercept(by started: RuleEnforcer?) async {
        // `onLoop` fails only after the event loop has ended.
        let apiserver: Interception? = try? await self.onLoop { $0.interception }
        await withDiscardingTaskGroup { tasks in
            tasks.addTask {
                await apiserver?.run(on: self.eventLoop) { plan in self.post { $0.apiservers?.follow(plan) } }
            }
            var next: RuleEnforcer? = if started == nil { await self.awaitDiversion(of: apiserver) } else { started }
            while let enforcer = next {
                await self.divert(apiserver, by: enforcer)
                next = Task.isCancelled ? nil : await self.awaitDiversion(of: apiserver)
            }
        }
    }

    /// Returns when TPROXY is needed and has started; nil if that will never be.
    private func awaitDiversion(of apiserver: Interception?) async -> RuleEnforcer? {
        var enforcer: RuleEnforcer?
        if self.problems.withLock({ $0[Self.key] == nil }) {
            guard let apiserver else { return nil }
            await apiserver.waitUntilDiverted()
            // `startDiversion` records its own failure in the status, here and below.
            if !Task.isCancelled { enforcer = try? await self.startDiversion() }
        }
        while enforcer == nil, await Task.pause(for: .seconds(5)), !self.isDraining {
            guard !(apiserver?.isRedirected ?? false) || self.pods != nil else {
                self.problems.withLock { $0[Self.key] = nil }
                continue
            }
            enforcer = try? await self.startDiversion()
        }
        return enforcer
    }

    /// Runs until it is cancelled, or nothing needs TPROXY any more. Then it removes the rules.
    private func divert(_ apiserver: Interception?, by enforcer: RuleEnforcer) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await enforcer.run() }
            if let pods = self.pods {
                await pods.run(enforcer)
            } else if let apiserver {
                await apiserver.retire(enforcer)
                // `onLoop` fails only after the event loop has ended.
                try? await self.onLoop { $0.closeInterception() }
                tasks.cancelAll()
            }
        }
    }
}
