import TestKit

/// What an operator does.
extension StageFaults {
    func beginOperation(_ action: FaultAction, _ victims: [String]) async throws -> Undo? {
        switch action {
        case .drain:
            for victim in victims { _ = try await self.stage.admin(victim, timeout: .seconds(5)).drain(wait: false) }
            return { for victim in victims { _ = try await self.stage.admin(victim, timeout: .seconds(5)).undrain() } }
        case .move:
            for victim in victims { try await self.move(victim) }
            return nil
        case .rotateToken:
            try await self.rotation.rotate()
            return nil
        case .replaceVoter:
            for victim in victims { try await self.replaceVoter(victim) }
            return nil
        case .dropFleet:
            await self.stage.helpers.kill(ChaosStage.fleet)
            return { try await self.stage.helpers.start(ChaosStage.fleet) }
        default: return nil
        }
    }

    /// New streams of a client go to another of its servers.
    private func move(_ client: String) async throws {
        guard let status = await self.stage.clientStatus(client),
            let active = status.links.first(where: { $0.state == .active })?.server,
            let standby = status.links.first(where: { $0.state == .standby })?.server
        else { throw NothingMet(reason: "\(client) has no second link to go to") }
        _ = try await self.stage.admin(active, timeout: .seconds(5)).move(client: client, to: standby)
    }

    /// Ends a voter for good; a spare takes its vote.
    private func replaceVoter(_ name: String) async throws {
        guard let spare = await self.unusedSpare() else {
            throw TestError("there is no spare server left to take the place of \(name)")
        }
        self.gone.with { _ = $0.insert(name) }
        await self.stage.keeper.kill(name)
        let survivors = self.places.servers.filter { !$0.isSpare && !self.gone.with { $0 }.contains($0.name) }
        guard let asked = survivors.first else { throw TestError("nobody is left to ask") }
        let patient = self.stage.admin(asked.name, timeout: .seconds(30))
        _ = try await patient.administer(.remove(voter: name))
        try await self.stage.helpers.start(spare.apiserver)
        try await self.stage.keeper.start(spare.name)
        try await self.stage.waitReady(spare.name)
        // Whoever leads has to have met it, which an operator sees in `gotunnelctl peers`.
        for attempt in 1...20 {
            do {
                _ = try await patient.administer(.add(voter: spare.name))
                break
            } catch {
                guard attempt < 20 else { throw error }
                try await Task.sleep(for: .milliseconds(500))
            }
        }
        self.joined.with { _ = $0.insert(spare.name) }
    }

    private func unusedSpare() async -> ChaosPlaces.Server? {
        for server in self.places.servers where server.isSpare {
            if await self.stage.keeper.pid(server.name) == nil { return server }
        }
        return nil
    }
}
