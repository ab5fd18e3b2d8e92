import Provisioning

/// What a command wants of `SetupProcedure`.
package enum SetupGoal {
    /// The machine knows all that it needs: `init`, `readdress`, and a repeated `join`.
    case planned(SetupChange)
    /// The servers' answer to an invitation completes the plan.
    case invited(any Admission)

    var expectedRecord: SetupRecord {
        switch self {
        case .planned(let change): change.plan.record
        case .invited(let admission): admission.expectedRecord
        }
    }
}

/// A complete plan, and what goes with it.
package struct SetupChange: Sendable {
    package let plan: SetupPlan
    let extra: ExtraSteps
    /// These run if the daemon works but the trial fails. An exposure may be the only way to come and repair the machine.
    let rescue: [Step]

    package init(_ plan: SetupPlan, with extra: ExtraSteps = ExtraSteps(), rescue: [Step] = []) {
        self.plan = plan
        self.extra = extra
        self.rescue = rescue
    }
}

/// An invitation that has not been sent yet.
package protocol Admission {
    /// The record, if the servers answer what the invitation says.
    var expectedRecord: SetupRecord { get }
    /// What can still stop the join before the invitation is used up.
    var checks: [Step] { get }
    /// Where this worker listens, if the controllers have to dial it to hear the request.
    var dialledPort: Int? { get }

    func ask() async throws -> SetupChange
}
