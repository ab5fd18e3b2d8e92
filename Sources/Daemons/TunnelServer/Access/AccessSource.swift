import Daemon

/// The current inputs of `ClientAccess`. Shared by all threads.
struct AccessSource: Sendable {
    let rules: Live<ServerRules>
    let enrolment: RecordStore
    let routing: ClusterMap
    let split: Live<SplitVerdict>

    var current: ClientAccess {
        ClientAccess(
            rules: self.rules.current, records: self.enrolment.records, revokedElsewhere: self.split.current.revokedElsewhere,
            isTunnelled: self.routing.isTunnelled)
    }
}
