import Addresses

extension ServerDiagnosis {
    /// An address at which nothing answers may be closed by a rule on this machine, or on a controller that can still be asked.
    var findingsWithLeads: [Finding] {
        let silent: [HostPort] = self.servers.filter { $0.proxy == nil && !$0.target.kind.isOwn }.flatMap(\.endpoints)
            .filter { $0.isSilent && !$0.isUnrouted && !$0.isTranslated }.map(\.address)
        return self.findings.map { finding in
            let isFailure: Bool = finding.check == .port && [.fault, .warning].contains(finding.status)
            guard isFailure, let target = finding.address, silent.contains(target) else { return finding }
            return finding.with(Lead(to: target, from: .link, at: "\(target)")?.suspecting("cannot be reached"))
        }
    }
}
