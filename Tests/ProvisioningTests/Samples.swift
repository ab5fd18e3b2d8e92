import Settings
import Testing

@testable import Provisioning

let managed = Machine(hostName: "c1", usesSystemd: true)
let origin = SetupRecord.Origin(cluster: "aa", invitationText: "first")

func initPlan(_ existing: Installation, advertise: String = "203.0.113.11", kubernetes: Bool = false) throws -> SetupPlan {
    try SetupPlan.initialise(
        existing, name: existing.name(requested: nil), addresses: ControllerAddresses(.init(advertise: [advertise])),
        kubernetes: kubernetes, newSecret: "new-secret")
}

func initialised(on machine: Machine = managed, kubernetes: Bool = false) throws -> Installation {
    let fresh = Installation(.server, on: machine)
    var result = try fresh.after(initPlan(fresh, kubernetes: kubernetes))
    result.hasClusterState = true
    return result
}

func joinedWorker(on machine: Machine = managed) throws -> Installation {
    let fresh = Installation(.client, on: machine)
    let record = SetupRecord(name: "w1", origin: origin, addresses: ["203.0.113.11:17000"], kubernetes: false)
    return try fresh.after(SetupPlan.worker(fresh, record: record, token: "old-token"))
}

extension Installation {
    /// The machine once `plan` has run.
    func after(_ plan: SetupPlan) throws -> Installation {
        var result = self
        result.record = plan.record
        for case .file(let path, let contents, _, let conflict) in try plan.fileSteps() {
            if path == configurationPath, configuration == nil || conflict == .replace { result.configuration = contents }
            if path == machine.secret(machine.secretName(of: role)) { result.secret = String(contents.dropLast()) }
        }
        for case .rewrite(_, let contents) in try plan.fileSteps() { result.configuration = contents }
        return result
    }

    var settings: CheckedSettings {
        get throws {
            try SettingsLoader.check(text: #require(configuration), name: "test.yaml", in: .current(environment: [:]))
        }
    }
}

func expectRefusal(
    _ kind: SetupError.Kind, _ words: String, sourceLocation: SourceLocation = #_sourceLocation, _ body: () throws -> Any
) {
    let error = #expect(throws: SetupError.self, sourceLocation: sourceLocation) { try body() }
    #expect(error?.kind == kind && error?.description.contains(words) == true, "\(error as Any)", sourceLocation: sourceLocation)
}
