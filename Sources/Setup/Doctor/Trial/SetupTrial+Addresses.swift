import Addresses
import AdminClient
import AdminModel
import Glibc
import Provisioning
import Support

/// The trial of a controller's new addresses. That the workers are linked proves nothing, because they keep the old ones.
extension SetupTrial {
    /// In a large fleet, the workers that are not asked by then are reported as such.
    private static let askingTime: Duration = .seconds(60)
    /// A worker hears of the addresses from a server within this time.
    private static let announcementTime: Duration = .seconds(5)

    func tryAddresses(_ trial: AddressTrial) async throws -> Result {
        let fleet: Fleet = try await Fleet(self.admin)
        let workers: [String] = fleet.machines.filter { $0.role == .worker && $0.state == .online }.map(\.name)
        var dial = Inquiry(.dial)
        dial.server = self.record.name
        let start: ContinuousClock.Instant = .now
        let verdicts: [AddressTrial.Verdict] = await workers.concurrentMap { [dial] worker in
            while .now < start + Self.askingTime {
                let verdict: AddressTrial.Verdict = trial.verdict(on: await fleet.ask(worker, dial))
                guard verdict == .uninformed, .now < start + Self.announcementTime else { return verdict }
                await Task.pause(for: .milliseconds(500))
            }
            return .unasked("there are too many workers")
        }
        let result: Result = trial.result(of: Array(zip(workers, verdicts)))
        switch result {
        case .failed: break
        // A worker that was offline this time may be the one that the move cuts off.
        case .skipped where fleet.machines.contains { $0.role == .worker && $0.state != .online }: break
        default: unlink(self.machine.pendingMove)
        }
        return result
    }
}

/// Judges what the workers have reached. Pure.
struct AddressTrial: Sendable {
    enum Verdict: Equatable {
        case reached
        /// The controllers dial this worker.
        case unconcerned
        /// It has not heard of the new addresses yet.
        case uninformed
        case unasked(String)
        /// It does not reach them, and the move takes nothing from it: it dials the controller's LAN address, or never reached it.
        case unreached(String)
        /// It reaches only addresses that are being given up.
        case stranded(String)
    }

    private static let namesShown: Int = 10

    /// A worker needs one of them.
    let new: [String]
    let givenUp: [String]

    func verdict(on answer: InquiryAnswer) -> Verdict {
        guard let dials = answer.dials else { return .unasked(answer.refusal ?? "its answer is empty") }
        guard !dials.isEmpty else { return .unconcerned }
        let tried: [InquiryAnswer.Dial] = dials.filter { self.new.contains($0.address) }
        guard !tried.contains(where: { $0.failure == nil }) else { return .reached }
        guard let failure = tried.first?.failure else { return .uninformed }
        let reached: [String] = dials.filter { $0.failure == nil }.map(\.address)
        return !reached.isEmpty && reached.allSatisfy(self.givenUp.contains) ? .stranded(failure) : .unreached(failure)
    }

    func result(of verdicts: [(worker: String, verdict: Verdict)]) -> SetupTrial.Result {
        /// The workers for which there is a reason, and the first one's.
        func list(_ reason: (Verdict) -> String?) -> (names: String, reason: String)? {
            let found: [(String, String)] = verdicts.compactMap { worker, verdict in reason(verdict).map { (worker, $0) } }
            return found.first.map { (PrintableText.list(found.map(\.0), limit: Self.namesShown), $0.1) }
        }
        let addresses: String = self.new.joined(separator: " or ")
        if let (names, reason) = list({ if case .stranded(let reason) = $0 { reason } else { nil } }) {
            let both: String = (self.givenUp + self.new).withoutDuplicates().map { "--advertise \($0)" }.joined(separator: " ")
            return .failed(
                "\(names) cannot reach \(addresses) (\(reason)), and would be cut off from this controller without its old address; "
                    + "keep that, and open or forward the new port, or advertise both: gotunnelctl readdress \(both)")
        }
        if let (names, reason) = list({ if case .unreached(let reason) = $0 { reason } else { nil } }) {
            return .doubtful(
                "\(names) cannot reach \(addresses) (\(reason)). Open or forward that port before you give up an address that they use."
            )
        }
        let untried = list { verdict in
            if case .unasked(let reason) = verdict { return reason }
            return verdict == .uninformed ? "it has not heard of it" : nil
        }
        if let (names, reason) = untried { return .skipped("\(names) did not try \(addresses): \(reason)") }
        return verdicts.contains { $0.verdict == .reached } ? .passed : .skipped("no worker that dials is online")
    }
}

extension AddressTrial {
    /// Nil for a new controller, and for one that keeps its addresses unless `isWanted`. Then all of them count as new.
    /// - Parameter before: the addresses from which it has moved without a trial that passed.
    init?(from earlier: SetupRecord?, to record: SetupRecord, before: [String], evenIfUnchanged isWanted: Bool) {
        func advertised(_ record: SetupRecord?) -> [String]? {
            // Options that do not parse have never set a controller up.
            record?.controller.flatMap { try? ControllerAddresses($0) }?.advertise.map(\.description)
        }
        guard let old = advertised(earlier), let all = advertised(record), isWanted || Set(old) != Set(all) else { return nil }
        let added: [String] = all.filter { !old.contains($0) }
        let givenUp: [String] = (old + before).filter { !all.contains($0) }
        // Where an address goes, any that stays will do too.
        self.init(new: added.isEmpty || !givenUp.isEmpty ? all : added, givenUp: givenUp)
    }
}
