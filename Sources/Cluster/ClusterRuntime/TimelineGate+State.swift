import ClusterAPI
import ClusterCore
import TunnelTransport

extension TimelineGate {
    package init(_ state: AssignmentState) {
        self.init()
        guard let records = state.records, let timeline = records.timeline else { return }
        self.id = timeline.id
        self.survivors = Set(records.formerControllers.values.compactMap(\.survivor))
    }
}
