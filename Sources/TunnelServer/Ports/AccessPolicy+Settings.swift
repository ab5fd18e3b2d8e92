import Identity
import Settings

extension AccessPolicy {
    init(_ settings: ServerSettings) throws {
        let entries = try settings.clients?.map { policy in
            AccessPolicy.Entry(
                clients: try Identity.NamePattern(policy.pattern.description),
                services: try policy.services?.map { try Identity.NamePattern($0.description) },
                exposures: try policy.exposures?.map { try Identity.NamePattern($0.description) },
                ports: policy.ports?.map { $0.wireRange })
        }
        self.init(entries: entries, ports: settings.exposures.ports?.map { $0.wireRange })
    }
}

extension PortRange {
    fileprivate var wireRange: ClosedRange<UInt16> { UInt16(clamping: self.first)...UInt16(clamping: self.last) }
}
