import Addresses
import NIOCore
import Support
import TunnelTransport
import TunnelWire

/// Which addresses are dialled, and when.
extension DirectLinks: HolePuncher.Delegate {
    var eventLoop: any EventLoop { self.servers.environment.eventLoop }
    var name: String { self.servers.settings.name }
    var serverLinks: [(session: SessionDriver, observedPort: UInt16)] { self.servers.links }

    /// Dials the pairs that have no link and whose pause is over.
    func dialDue() {
        for (address, pair) in self.table.pairs {
            guard let due = pair.due, due <= self.now, let key = pair.key, let locator = pair.introduction?.locator else {
                continue
            }
            self.table.pairs[address]?.link = .dialling
            let candidates: [DialScope.Candidate] = self.scope.candidates(of: locator)
            self.dialInTurn(
                candidates[...], of: address, key: key,
                failures: candidates.isEmpty ? [self.scope.reasonForNoCandidate(locator)] : [])
        }
        self.dialsChanged()
    }

    /// For a pair with a link and traffic: the addresses that have no link, so that there is something to compare, and those
    /// that have only a punched one, because their dial may have failed for a passing reason.
    func dialAlternatives(to address: NodeAddress) {
        guard let links = self.links[address], !links.usable.isEmpty, let pair = self.table.pairs[address],
            let key = pair.key, let locator = pair.introduction?.locator
        else { return }
        let unlinked: () -> [DialScope.Candidate] = { [scope] in
            scope.candidates(of: locator).filter { candidate in
                !links.sessions.contains { $0.addresses?.remote == candidate.address && !$0.isPunched(besides: scope.port) }
            }
        }
        let now: Instant = self.now
        for candidate in self.table.pairs[address]?.record.takeAlternatives(unlinked, sent: links.sentBytes, now: now) ?? [] {
            self.dial(candidate, of: address, key: key) { _ in }
        }
    }

    private func dialInTurn(
        _ candidates: ArraySlice<DialScope.Candidate>, of address: NodeAddress, key: [UInt8], failures: [String]
    ) {
        guard let candidate = candidates.first, self.table.pairs[address]?.link == .dialling else {
            let now: Instant = self.now
            self.table.pairs[address]?.dialFailed(failures.joined(separator: "; "), now: now)
            self.dialsChanged()
            return
        }
        func next(after failure: String?) {
            guard let failure else { return }
            self.dialInTurn(candidates.dropFirst(), of: address, key: key, failures: failures + ["\(candidate.text): \(failure)"])
        }
        if let reason = self.table.pairs[address]?.record.bar(on: candidate.address, now: self.now) {
            next(after: reason.description)
            return
        }
        self.dial(candidate, of: address, key: key, completion: next)
    }

    func dial(
        _ candidate: DialScope.Candidate, of address: NodeAddress, key: [UInt8], by open: SimultaneousOpen? = nil,
        completion: @escaping (_ failure: String?) -> Void
    ) {
        self.dialer.dial(candidate, key: key, uplink: self.servers.dialer.uplink, by: open) { result in
            switch result {
            case .success(let link): completion(self.adopt(link, of: address, key: key) ? nil : "its introduction has changed")
            case .failure(let error):
                let reason: String = DirectDialer.explain(error)
                if error.failure == .authentication {
                    self.table.pairs[address]?.record.strangerAnswered(at: candidate.address, reason)
                }
                completion(reason)
            }
        }
    }

    func accept(_ candidate: DialScope.Candidate, by open: SimultaneousOpen, completion: @escaping (_ failure: String?) -> Void) {
        let uplink: Uplink = self.dialer.uplink(for: candidate, like: self.servers.dialer.uplink)
        self.port.server?.accept(by: open, host: "\(candidate.address)", port: candidate.port, uplink: uplink, on: self.eventLoop)
            .assumeIsolated().whenSuccess { completion($0.map(DirectDialer.explain)) }
    }
}
