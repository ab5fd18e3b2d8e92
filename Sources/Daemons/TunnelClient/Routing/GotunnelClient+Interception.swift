import Daemon
import Intercept
import Logging
import NIOCore
import Netlink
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
                try await self.intercept(with: .rules(enforcer))
            }
            try await self.onLoop { $0.podListeners?.listen(port: intercept.podPort, hasIPv6: enforcer.hasIPv6) }?.get()
            // Only after binding: if another client holds the listener, the rules are that client's.
            marker.replace(with: intercept, logger: self.log)
            self.problems.withLock { $0[Self.key] = nil }
            return enforcer
        } catch let error as KernelError where settings.worksWithout(error.lacks) {
            guard await !self.awaitsKernel else { return nil }
            self.log.warning("the apiserver's addresses are not intercepted", metadata: ["reason": "\(error)"])
            try await self.intercept(with: .lacking(error.lacks))
            self.problems.withLock { $0[Self.key] = nil }
            return nil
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

    private func intercept(with means: Interception.Means) async throws {
        try await self.onLoop { worker in
            worker.interception = Interception(means, logger: self.log)
            // The servers have announced the addresses already.
            if self.isRunning { worker.links.nodeInfoChanged() }
        }
    }

    /// Whether it runs without interception until the operator installs a kernel module.
    private var awaitsKernel: Bool {
        // `onLoop` fails only after the event loop has ended.
        get async { (try? await self.onLoop { $0.interception?.missingFeatures != nil }) ?? false }
    }

    /// Nil if the start need not be repeated. For a missing module, each attempt makes the kernel run modprobe.
    private var retryInterval: Duration? {
        get async {
            if self.problems.withLock({ $0[Self.key] != nil }) { return .seconds(5) }
            return await self.awaitsKernel ? .seconds(30) : nil
        }
    }

    /// Runs until cancelled, then removes the rules. If the start has failed, it is repeated first.
    func intercept(by started: RuleEnforcer?) async {
        var enforcer = started
        while enforcer == nil, let interval = await self.retryInterval {
            guard await Task.pause(for: interval), !self.isDraining else { return }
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

extension ClientSettings {
    /// The node network carries the connections to a controller's own address, so an apiserver is reached without interception.
    fileprivate func worksWithout(_ features: [KernelFeature]) -> Bool {
        guard let kubernetes, kubernetes.nodeNetwork.isEnabled, !kubernetes.hasPodNetwork else { return false }
        return !features.isEmpty && features.allSatisfy(KernelFeature.diversion.contains)
    }
}
