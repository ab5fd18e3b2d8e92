import AdminClient
import AdminModel
import Enrolment
import KubernetesSetup
import Provisioning
import Settings
import Support

/// Tries what a machine that `init`, `join` or `readdress` has set up must be able to do, before the command calls it ready.
///
/// The trial fails only on what the machine needs. A worker needs the apiserver, a controller's way to its kubelet, full-sized
/// packets, and an overlay's packets to and from the other Nodes. Anything else is a warning.
package struct SetupTrial: Sendable {
    /// A trial has failed. The machine is set up, and its daemon runs.
    package struct Failure: Error {
        /// What failed, and what to look at.
        package let reason: String

        package init(reason: String) { self.reason = reason }
    }

    package enum Scope: Sendable {
        case everything
        /// For a command that changes only where machines are dialled. The apiserver may well be down while a controller moves.
        case links
    }

    enum Result: Equatable {
        case passed
        /// There is nothing to try it with yet.
        case needless(String)
        /// Something has kept it from being tried.
        case skipped(String)
        /// Something does not work that the machine can do without.
        case doubtful(String)
        /// The apiserver answers at none of the cluster's addresses, so it may be restarting.
        case apiserverIsDown(String)
        case failed(String, Lead? = nil)
        /// It has failed for a cause that is known, and that does not pass by itself.
        case stopped(String)
    }

    let machine: Machine
    let role: Role
    let record: SetupRecord
    private let earlierRecord: SetupRecord?
    /// A failed trial is repeated at least until then.
    private let deadline: ContinuousClock.Instant
    /// Asks a server to connect to this worker, with the tag of a `Probe`.
    let callBack: @Sendable (UInt32) async throws -> CallBack

    /// Of the daemon as it is configured by then, for the remedies.
    package var firewallNeeds: @Sendable () -> FirewallNeeds = { FirewallNeeds() }

    /// Asks a server to have an overlay's packets sent between this machine and the other Nodes.
    package var tryOverlay: @Sendable () async throws -> OverlayTrial = { OverlayTrial() }

    /// For each connection and echo.
    static let timeout: Duration = .seconds(3)
    /// The other machines learn of a new one within seconds.
    private static let retryTimeout: Duration = .seconds(20)

    package init(
        _ existing: Installation, record: SetupRecord, deadline: ContinuousClock.Instant,
        callBack: @escaping @Sendable (UInt32) async throws -> CallBack
    ) {
        self.machine = existing.machine
        self.role = existing.role
        self.record = record
        self.earlierRecord = existing.record
        self.deadline = deadline
        self.callBack = callBack
    }

    /// A worker without Kubernetes needs only its links, whose handshakes have full-sized packets.
    package func steps(_ scope: Scope) -> [Step] {
        let device: String = NodeNetworkSettings.interface
        let hasNodeNetwork: Bool = self.record.kubernetes && self.record.nodeNetwork != nil
        var steps: [Step] = []
        if self.role == .server { steps.append(self.step("see that the other controllers can dial this one", self.tryPeers)) }
        let pending: [String]? = self.machine.addressesBeforeMove
        if let trial = AddressTrial(
            from: self.earlierRecord, to: self.record, before: pending ?? [], evenIfUnchanged: scope == .links || pending != nil)
        {
            steps.append(self.step("have the workers try this controller's address") { try await self.tryAddresses(trial) })
        }
        if self.role == .client { steps.append(self.step("try the links to the controllers", self.tryRedundancy)) }
        guard scope == .everything else { return steps }
        // Once this has passed, the controller knows the new worker, and silence in the next trial is no matter of time.
        if hasNodeNetwork, self.isWorker { steps.append(self.step("try a connection from a controller", self.tryCallBack)) }
        if hasNodeNetwork {
            steps.append(self.step("try a connection and a full-sized packet through \(device)", self.tryDevice))
            steps.append(self.step("try an overlay's packets with the other Nodes", self.tryOverlays))
        }
        if self.record.kubernetes, self.record.nodeIP == nil {
            steps.append(self.step("try the apiserver", self.isWorker ? self.tryAgentsApiserver : self.tryOwnApiserver))
        }
        return steps
    }

    private func verdict(on lead: Lead?) async -> TraceVerdict? {
        guard let lead else { return nil }
        var tracer = Tracer(name: self.record.name, needs: self.firewallNeeds(), timeout: Self.timeout)
        // The trial itself says why no server takes the request.
        tracer.callBack = { (try? await self.callBack($0)).map(Probe.Outcome.init) ?? Probe.Outcome(.untried) }
        return await tracer.verdict(on: lead)
    }

    var isWorker: Bool { self.role == .client && self.record.nodeIP == nil }
    var admin: AdminClient { AdminClient(socket: self.machine.adminSocket(of: self.role)) }

    private func step(_ summary: String, _ attempt: @escaping @Sendable () async throws -> Result) -> Step {
        .task(summary) {
            var end: ContinuousClock.Instant = max(.now + Self.retryTimeout, self.deadline)
            let endOfRestart: ContinuousClock.Instant = max(.now + ClusterAccess.restartTimeout, self.deadline)
            while true {
                switch try await attempt() {
                case .passed: return .verified
                case .needless(let reason): return .needless(reason)
                case .skipped(let reason): return .skipped(reason)
                case .doubtful(let warning): return .warned(PrintableText.clean(warning, limit: 1_000))
                case .apiserverIsDown(let reason):
                    guard .now < endOfRestart else { throw Failure(reason: PrintableText.clean(reason, limit: 1_000)) }
                    try await Task.sleep(for: .seconds(1))
                    // A load balancer notices its return later.
                    end = max(.now + Self.retryTimeout, end)
                case .failed where .now < self.deadline, .stopped where .now < self.deadline:
                    try await Task.sleep(for: .seconds(1))
                case .stopped(let reason): throw Failure(reason: PrintableText.clean(reason, limit: 1_000))
                case .failed(let reason, let lead):
                    let isLast: Bool = .now > end
                    if let verdict = await self.verdict(on: lead), let culprit = verdict.culprit,
                        isLast || culprit.isForeignRule
                    {
                        let text = "a trial connection fails. \(verdict.text); \(verdict.remedy ?? "let such packets pass")"
                        throw Failure(reason: PrintableText.clean(text, limit: 1_000))
                    }
                    if isLast { throw Failure(reason: PrintableText.clean(reason, limit: 1_000)) }
                    try await Task.sleep(for: .milliseconds(200))
                }
            }
        }
    }
}

extension [SetupTrial.Result] {
    /// One target that passes shows that this machine works. The others may be switched off.
    var best: SetupTrial.Result? {
        if self.contains(.passed) { return .passed }
        return self.first { if case .doubtful = $0 { true } else { false } } ?? self.first
    }
}
