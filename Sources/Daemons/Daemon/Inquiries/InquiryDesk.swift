import AdminModel
import Logging
import NIOCore
import Netlink
import PacketTrace
import Settings
import Support

/// Answers a server's inquiries about this machine, with the privileges that the daemon has anyway.
package actor InquiryDesk {
    private struct Watch {
        let trace: Trace
        /// A doctor that is killed ends no trace, so each has a lease.
        var expiry: Task<Void, Never>
    }

    private let diagnosis: OwnDiagnosis
    private let needs: FirewallNeeds
    private let logger: Logger
    private let dial: @Sendable (_ server: String) async -> [InquiryAnswer.Dial]
    /// By the probe's tag.
    private var watches: [UInt32: Watch] = [:]
    /// Servers that ask while a diagnosis runs share its result.
    private var runningDiagnosis: Task<InquiryAnswer, Never>?
    private var inProgress: Int = 0
    private var awaitingDiagnosis: Int = 0

    private static let lease: Duration = .seconds(10)
    private static let watchLimit: Int = 4
    private static let inquiryLimit: Int = 8
    /// Those who wait for the one diagnosis cost almost nothing.
    private static let awaitingLimit: Int = 128
    private static let longestWait: Int = 5_000

    /// - Parameters:
    ///   - configuration: the daemon's file.
    ///   - dial: tries a server's addresses.
    package init(
        configuration: String, environment: ConfigEnvironment, needs: FirewallNeeds, logger: Logger,
        dial: @escaping @Sendable (String) async -> [InquiryAnswer.Dial] = { _ in [] }
    ) {
        self.needs = needs
        self.dial = dial
        self.diagnosis = OwnDiagnosis(configuration: configuration, environment: environment)
        self.logger = logger
    }

    package func answer(_ inquiry: Inquiry, from server: String) async -> InquiryAnswer {
        let isDiagnosis: Bool = inquiry.action == .diagnose
        guard isDiagnosis ? self.awaitingDiagnosis < Self.awaitingLimit : self.inProgress < Self.inquiryLimit else {
            return .busy(with: "inquiries")
        }
        if isDiagnosis { self.awaitingDiagnosis += 1 } else { self.inProgress += 1 }
        defer { if isDiagnosis { self.awaitingDiagnosis -= 1 } else { self.inProgress -= 1 } }
        do {
            switch (inquiry.action, inquiry.probes.first) {
            case (.diagnose, _): return await self.diagnose(for: server)
            case (.use, _) where self.needs.nodeNetwork == nil: return InquiryAnswer(refusal: "it is not on the node network")
            case (.send, _), (.use, _): return await Self.send(inquiry, as: self.needs.nodeNetwork ?? .client)
            case (.dial, _): return InquiryAnswer(dials: await self.dial(inquiry.server ?? server))
            case (.call, _): return InquiryAnswer(refusal: "only a controller calls other Nodes")
            case (.watch, let probe?) where self.watches[probe.tag] == nil && self.watches.count >= Self.watchLimit:
                return .busy(with: "traces")
            case (.watch, let probe?): try self.watch(probe)
            case (.read, let probe?): return InquiryAnswer(trace: try await self.renew(probe.tag).report())
            case (.unwatch, let probe?): self.unwatch(probe.tag)
            case (_, nil): return InquiryAnswer(refusal: "the inquiry names no probe")
            }
            return InquiryAnswer()
        } catch {
            return InquiryAnswer(refusal: "\(error)")
        }
    }

    private func diagnose(for server: String) async -> InquiryAnswer {
        if let running = self.runningDiagnosis { return await running.value }
        self.logger.info("running doctor for a server", metadata: ["server": "\(server)"])
        let task: Task<InquiryAnswer, Never> = Task { [diagnosis] in await diagnosis.run() }
        self.runningDiagnosis = task
        defer { self.runningDiagnosis = nil }
        return await task.value
    }

    private static func send(_ inquiry: Inquiry, as role: Role) async -> InquiryAnswer {
        let sender = ProbeSender(timeout: .milliseconds(min(max(inquiry.milliseconds ?? 0, 100), Self.longestWait)))
        let attempts: [Task<Probe.Outcome, Never>] = inquiry.probes.prefix(Inquiry.probeLimit).map { probe in
            Task {
                guard inquiry.action == .send else {
                    return await ServiceCall(by: sender, as: role, domain: inquiry.domain).outcome(of: probe)
                }
                // A server must not be able to scan the network that this machine is in.
                guard ProbeSender.staysInCluster(probe) else {
                    return Probe.Outcome(.untried, "its route does not lead into the tunnel")
                }
                return await sender.send(probe)
            }
        }
        var outcomes: [Probe.Outcome] = []
        for attempt in attempts { outcomes.append(await attempt.value) }
        return InquiryAnswer(outcomes: outcomes)
    }

    private func watch(_ probe: Probe) throws(KernelError) {
        guard self.watches[probe.tag] == nil else { return }
        // A tag that spells a name would match this machine's own queries.
        guard probe.kind != .dns else { throw KernelError("it traces no DNS for another machine") }
        self.watches[probe.tag] = Watch(trace: try Trace(probe, needs: self.needs), expiry: self.expiry(of: probe.tag))
    }

    private func renew(_ tag: UInt32) throws(KernelError) -> Trace {
        guard let watch = self.watches[tag] else { throw KernelError("its trace has expired") }
        watch.expiry.cancel()
        self.watches[tag]?.expiry = self.expiry(of: tag)
        return watch.trace
    }

    private func unwatch(_ tag: UInt32) { self.watches.removeValue(forKey: tag)?.expiry.cancel() }

    private func expiry(of tag: UInt32) -> Task<Void, Never> {
        Task {
            await Task.pause(for: Self.lease)
            if !Task.isCancelled { self.unwatch(tag) }
        }
    }
}

extension InquiryAnswer {
    /// Any bytes give an answer, if only a refusal.
    package init(body: ByteBuffer) {
        self = (try? AdminJSON.decode(from: Array(body.readableBytesView))) ?? InquiryAnswer(refusal: "its answer is invalid")
    }

    package var body: ByteBuffer {
        // Texts and numbers can always be encoded.
        let bytes: [UInt8] = (try? AdminJSON.encode(self)) ?? []
        return bytes.count <= Self.sizeLimit ? ByteBuffer(bytes: bytes) : InquiryAnswer(refusal: "its answer is too long").body
    }
}
