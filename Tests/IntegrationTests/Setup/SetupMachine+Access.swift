import TestKit
import Testing

extension SetupMachine {
    /// `init` on the first, `join` on the others.
    static func controllers(_ count: Int, in deployment: Deployment, keys: String = "") async throws -> [SetupMachine] {
        let all = try (1...count).map { try SetupMachine("c\($0)", in: deployment) }
        try await all[0].setUp(["init"] + all[0].addresses)
        if !keys.isEmpty { try await all[0].configure { $0 + keys + "\n" } }
        for machine in all.dropFirst() { try await machine.setUp(["join", all[0].invite("--controller")] + machine.addresses) }
        return all
    }

    /// Edits `server.yaml` and reloads.
    func configure(_ change: (String) -> String) async throws {
        try self.edit("server.yaml", change)
        try await self.succeed("reload")
    }

    /// The output of a command for this controller, which must succeed.
    @discardableResult
    func succeed(_ arguments: String...) async throws -> String {
        try await Command.output(of: [Programs.ctl] + arguments + ["--socket", self.server.socket], within: .seconds(60))
    }

    /// Joins as a worker with further keys, and starts with one link, to this controller.
    func join(through controller: SetupMachine, keys: String) async throws {
        let command = try #require(try await self.json(["join", controller.invite(self.name)])["start_command"].text)
        try self.edit("client.yaml") {
            $0.replacing(/server_addrs: .*/, with: "server_addrs: [\"127.0.0.1:\(controller.port)\"]") + "  links: 1\n\(keys)\n"
        }
        try await self.start(command)
    }

    func applySettings(_ text: String) async throws -> String {
        try writeFile("\(self.root)/settings.yaml", text)
        return try await self.succeed("settings", "apply", "\(self.root)/settings.yaml")
    }

    func alivePeers() async throws -> [String] {
        try await self.server.status()["peers"].items.filter { $0["state"].text == "alive" }.compactMap { $0["name"].text }
    }
}

/// Whether a connection to this port reaches a `NamedBackend`.
func isServed(_ port: Int, host: String = "127.0.0.1") async -> Bool {
    (try? await NamedBackend.ask(host: host, port: port)) != nil
}
