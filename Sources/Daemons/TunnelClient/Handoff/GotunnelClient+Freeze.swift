import AdminModel
import Daemon
import Support
import TunnelTransport
import TunnelWire

extension GotunnelClient {
    /// Time for connections that were just accepted to reach a state that can be handed over.
    private static let acceptDelay = Duration.milliseconds(20)
    /// Time for the links' close frames to be sent.
    private static let closeFrameDelay = Duration.milliseconds(100)

    package static var handoffKinds: Set<HandoffKind> { ClientThaw.kinds }

    package func closeFiles() async {
        async let assignment: Void? = self.nodeDevice?.closeFile(within: nil)
        await self.closeStateFiles(within: nil)
        await assignment
    }

    package func freeze(listeners: [HandoffListener], store: StopRequest) async throws -> Handoff {
        await self.nodeDevice?.prepareHandoff()
        let frozenAt = BootTime.nanoseconds
        let listeners = try await listeners + self.onLoop { $0.freezeListeners() }
        await Task.pause(for: Self.acceptDelay)
        var frozen = try await self.onLoop { $0.freeze() }
        await self.nodeDevice?.release()
        let lost = ConnectionLimit.apply(store.room(besides: listeners.count { !$0.isActivated } + 1), to: &frozen)
        let connections = frozen.connections
        for descriptor in connections { ResetOnClose.set(true, descriptor) }
        let header = HandoffHeader(
            program: "gotunnel-client", name: self.name, instance: self.instance, listeners: listeners, frozenAt: frozenAt,
            carried: connections.count, lost: lost)
        let file = try HandoffFile.make()
        var output = HandoffOutput(software: "gotunnel/\(Version.current)") { try file.write($0) }
        try output.append(.header, header)
        for (about, driver) in frozen.links {
            try output.append(.link, about)
            try output.append(driver)
        }
        try output.append(.clientState, FrozenExposures(registration: frozen.registration, podCIDRs: frozen.podCIDRs))
        try output.append(frozen.openings)
        try output.finish()
        ConnectionLimit.logResets(lost: lost, kept: connections.count, self.log)
        await Task.pause(for: Self.closeFrameDelay)
        return Handoff(file: file, connections: connections, listeners: listeners, carried: connections.count, lost: lost)
    }
}

extension FrozenWorker: LimitedConnections {
    var all: [FrozenConnection] { self.links.flatMap(\.driver.connections) + self.openings }

    mutating func drop(where isLost: (FrozenSocket) -> Bool) {
        for index in self.links.indices { self.links[index].driver.drop(where: isLost) }
        self.openings.removeAll { $0.socket.map(isLost) ?? true }
    }
}
