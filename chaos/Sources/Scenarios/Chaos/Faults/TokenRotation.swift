import TestKit

#if canImport(Glibc)
import Glibc
#endif

/// Replaces the token of a stage step by step, as operators do: nobody loses its link by it.
final class TokenRotation: Sendable {
    private let stage: ChaosStage
    private let number = MutexBox(0)

    init(_ stage: ChaosStage) {
        self.stage = stage
    }

    func rotate() async throws {
        let number = self.number.with { number in
            number += 1
            return number
        }
        let (old, new) = (number == 1 ? "token" : "token-\(number - 1)", "token-\(number)")
        try self.stage.files.makeSecret(new)
        let voters = self.stage.files.firstVoters
        for server in self.stage.places.servers {
            try self.stage.files.write(server, tokens: [old, new], voters: voters)
            await self.stage.keeper.signal(server.name, SIGHUP)
        }
        try await Task.sleep(for: .seconds(1))
        for client in self.stage.places.clients {
            try self.stage.files.write(client, token: new)
            // The next process reads the new token; its connections go on.
            try await self.stage.upgrade(client.name)
        }
        for server in self.stage.places.servers {
            try self.stage.files.write(server, tokens: [new], voters: voters)
            await self.stage.keeper.signal(server.name, SIGHUP)
        }
    }
}
