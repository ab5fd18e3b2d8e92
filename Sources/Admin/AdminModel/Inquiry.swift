/// Body of `POST /v1/inquire`.
package struct InquiryRequest: Codable, Sendable {
    /// The name or an address of a controller, a worker or its Node.
    package var machine: String
    /// Which is meant if a controller and a worker have that name; by default the worker.
    package var role: NodeRow.Role?
    package var inquiry: Inquiry

    private enum CodingKeys: String, CodingKey { case machine, role, inquiry }

    package init(machine: String, role: NodeRow.Role? = nil, inquiry: Inquiry) {
        self.role = role
        self.machine = machine
        self.inquiry = inquiry
    }
}

/// All that a server can ask of another daemon for `gotunnelctl doctor` and `readdress`. It names no command and no file.
package struct Inquiry: Codable, Sendable, Equatable {
    package enum Action: String, Codable, Sendable {
        /// Run doctor's checks, with the daemon's privileges.
        case diagnose
        /// Send the probes, if their way is the tunnel or the CNI's overlay.
        case send
        /// Call the Services that the probes name, as a pod would.
        case use
        /// Begin to trace the probe. The trace ends by itself unless it is read.
        case watch
        /// Report what has become of the probe.
        case read
        /// End the trace.
        case unwatch
        /// Have a worker try each address at which it knows `server`.
        case dial
        /// Have a controller connect from its node address to the Nodes without a daemon that the probes name.
        case call
    }

    package static let probeLimit: Int = 64

    package var action: Action
    package var probes: [Probe]
    /// How long `send` or `use` waits for an answer.
    package var milliseconds: Int?
    /// The name of the server that `dial` is about.
    package var server: String?
    /// For `use`: the domain in which pods look for Services, if it is known.
    package var domain: String?

    private enum CodingKeys: String, CodingKey { case action, probes, milliseconds, server, domain }

    package init(_ action: Action, _ probes: [Probe] = [], milliseconds: Int? = nil) {
        self.action = action
        self.probes = probes
        self.milliseconds = milliseconds
    }

    /// Such an inquiry fits into a frame. The longest address has 45 characters.
    package var isWithinLimits: Bool {
        self.probes.count <= Self.probeLimit
            && self.probes.allSatisfy { max($0.address.utf8.count, $0.source?.utf8.count ?? 0) <= 45 }
            && max(self.server?.utf8.count ?? 0, self.domain?.utf8.count ?? 0) <= 253
    }

    /// How long a server waits for the answer.
    package var timeout: Duration { .seconds(self.action == .diagnose ? 65 : self.action == .dial ? 20 : 8) }
}

/// The answer to an `Inquiry`. It has `refusal`, or the field that belongs to the action.
package struct InquiryAnswer: Codable, Sendable, Equatable {
    /// A line of doctor's report. The texts are plain, so that a later version may have other checks.
    package struct Check: Codable, Sendable, Equatable {
        package var check: String
        package var status: String
        package var subject: String?
        package var message: String
        package var remedy: String?
        package var cause: String?

        private enum CodingKeys: String, CodingKey { case check, status, subject, message, remedy, cause }

        package init(check: String, status: String, message: String) {
            self.check = check
            self.status = status
            self.message = message
        }
    }

    /// What became of a worker's handshake with one address of a server.
    package struct Dial: Codable, Sendable, Equatable {
        package var address: String
        /// Nil if a server of its cluster has answered.
        package var failure: String?

        private enum CodingKeys: String, CodingKey { case address, failure }

        package init(address: String, failure: String?) {
            self.address = address
            self.failure = failure
        }
    }

    /// Encoded, an answer fits into a frame and into a request link's response.
    package static let sizeLimit: Int = 56 << 10

    /// Why the machine was not reached, or does not do it.
    package var refusal: String?
    /// True if the refusal is only for the moment.
    package var isBusy: Bool?
    package var checks: [Check]?
    /// One for each probe.
    package var outcomes: [Probe.Outcome]?
    package var trace: TraceReport?
    /// Empty for a daemon that dials no server.
    package var dials: [Dial]?

    private enum CodingKeys: String, CodingKey { case refusal, isBusy, checks, outcomes, trace, dials }

    package static func busy(with others: String) -> InquiryAnswer {
        var answer = InquiryAnswer(refusal: "it is busy with other \(others)")
        answer.isBusy = true
        return answer
    }

    package init(
        refusal: String? = nil, checks: [Check]? = nil, outcomes: [Probe.Outcome]? = nil, trace: TraceReport? = nil,
        dials: [Dial]? = nil
    ) {
        self.dials = dials
        self.refusal = refusal
        self.checks = checks
        self.outcomes = outcomes
        self.trace = trace
    }
}
