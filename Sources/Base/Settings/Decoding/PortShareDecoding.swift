import Support

extension PortShare {
    private static let example: String = "{ports: [20080], clients: [w1, w2]}"

    static func list(in exposures: Section) -> [PortShare]? {
        // Each entry is searched whenever a port changes.
        exposures.sections("shared", example: Self.example, most: 200)?.compactMap(Self.decode)
    }

    private static func decode(_ entry: Section) -> PortShare? {
        let earlierProblems: Int = entry.report.count
        let ports: [PortRange] = entry.list("ports", .portRange.with(example: "20080"))?.map(\.value) ?? []
        let clients: [NamePattern] = entry.list("clients", .pattern.with(example: "\"web-*\""))?.map(\.value) ?? []
        entry.finish()
        guard entry.report.count == earlierProblems else { return nil }
        guard !ports.isEmpty, !clients.isEmpty else {
            entry.report.problem(entry.line, entry.path, "it needs ports and clients", Hint.example(Self.example))
            return nil
        }
        return PortShare(ports: ports, clients: clients)
    }
}
