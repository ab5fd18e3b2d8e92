import ClusterAPI
import ClusterCore
import TunnelTransport
import TunnelWire

extension TimelineGate {
    /// `RecordKind.controller`, which the engine knows nothing else of.
    private static let joiningDirectory: String = "controller"

    package init(_ state: AssignmentState) {
        self.init()
        guard let records = state.records, let timeline = records.timeline else { return }
        let joining: [String] = records.keys(in: Self.joiningDirectory).map {
            String($0.dropFirst(Self.joiningDirectory.count + 1))
        }
        self.id = timeline.id
        self.survivors = Set(records.formerControllers.values.compactMap(\.survivor))
        self.members = Set(state.voters.voters.map(\.name) + joining).union(state.retired)
        for name in self.members { self.successors[name] = records[Timeline.successorKey(name)].flatMap { WireID(bytes: $0) } }
    }
}
