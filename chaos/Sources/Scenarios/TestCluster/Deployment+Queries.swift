import TestKit

extension Deployment {
    /// The mapped port of an exposure, once all of `servers` agree on it and consider it healthy.
    func waitForPort(of exposure: String, client: String, on servers: [String]) async throws -> Int {
        try await eventually("a mapped port for \(client)/\(exposure)", within: .seconds(30)) { () -> Int? in
            var ports: Set<Int?> = []
            for server in servers {
                let rows = try await self.admin(server).exposures()
                ports.insert(rows.first { $0.client == client && $0.name == exposure && $0.healthy }?.port)
            }
            return ports.count == 1 ? ports.first ?? nil : nil
        }
    }

    /// The sum of the series of a metric, or one series if `name` includes its labels.
    func metric(_ name: String, of node: String) async throws -> Int {
        let text = String(decoding: try await self.admin(node, timeout: .seconds(10)).raw("/metrics"), as: UTF8.self)
        let series = text.split(separator: "\n").filter { $0.hasPrefix("\(name) ") || $0.hasPrefix("\(name){") }
        guard !series.isEmpty else { throw TestError("\(node) has no metric \(name)") }
        return Int(series.compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }.reduce(0, +))
    }
}
