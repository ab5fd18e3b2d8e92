import AdminModel
import Glibc
import Observability
import Settings
import Support
import TLSProviders
import TunnelSession
import TunnelTransport
import TunnelWire

extension ProcessStatus {
    package static func current(
        since startedAt: Timestamp, budget: MemoryBudget, handoff: IncomingHandoff?, tls: TLSProviderName, offload: String?,
        interfaces: [InterfaceStatus]?
    ) -> ProcessStatus {
        var status = ProcessStatus(
            pid: getpid(), startedAt: startedAt, uptimeSeconds: Timestamp.now().seconds(since: startedAt),
            memoryBytes: budget.held, memoryBudgetBytes: budget.limit, residentBytes: ProcessUsage.residentBytes(),
            openFds: ProcessUsage.openFds(), handoff: handoff?.outcome.status, congestionControl: CongestionControl.inUse,
            tls: TLSStatus(provider: tls.rawValue, version: tls.library.version))
        let sysctls: [String] = SocketBuffer.limitingSysctls
        status.limitingSysctls = sysctls.isEmpty ? nil : sysctls
        let linksOnCubic: Int = CongestionControl.linksOnCubic
        status.linksOnCubic = linksOnCubic == 0 ? nil : linksOnCubic
        status.offload = offload
        status.interfaces = interfaces
        status.build = Version.build
        return status
    }
}

extension StreamRow {
    /// - Parameter role: whether this process is the server or the client.
    package init(_ stream: StreamSnapshot, client: String, openedHereBy role: Opener, now: Timestamp) {
        let other: Opener = role == .server ? .client : .server
        let opener = stream.isOpenedHere ? role : other
        let name =
            switch stream.destination {
            case .service(let name): name
            case .exposure(_, let name): name
            case .address(let host, let port): stream.isPod && host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
            case .link: stream.destination.text
            }
        self.init(
            id: stream.id, client: client, kind: stream.isPod ? .pod : opener == .client ? .forward : .exposure, target: name,
            source: stream.source,
            state: stream.isOpen ? .open : .opening, openedBy: opener,
            since: Timestamp(milliseconds: now.milliseconds - stream.age.wholeMilliseconds),
            bytesIn: Int(clamping: stream.bytesToLocal), bytesOut: Int(clamping: stream.bytesFromLocal))
        if stream.transport != .tcp { self.transport = stream.transport.rawValue }
    }
}
