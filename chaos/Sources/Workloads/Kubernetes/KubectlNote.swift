/// What an application with kubectl noticed.
struct KubectlNote: Sendable {
    var t: Double
    var what: Observation.What
    var took: Double?
    var why: String?
    var harm: Observation.Harm?
    var count: Int?
}
