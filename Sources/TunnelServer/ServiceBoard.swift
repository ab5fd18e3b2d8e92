import AsyncHTTPClient
import Daemon
import Logging
import NIOCore
import NIOPosix
import Settings
import Synchronization
import Systemd
import TunnelTransport
import TunnelWire

/// The services that this server offers, what their health checks say, and which target comes next.
final class ServiceBoard: Sendable {
    /// One target of a service as it stands.
    struct Target: Sendable {
        let address: HostPort
        let dialled: DialTarget
        var health: HealthTracker
    }

    struct Service: Sendable {
        var settings: ServiceSettings
        var targets: [Target]
        /// Where the next stream begins to look.
        var turn = 0

        var isHealthy: Bool { self.targets.contains { $0.health.isHealthy } }

        /// The healthy targets, each time beginning with another.
        mutating func nextTargets() -> [DialTarget] {
            let healthy = self.targets.compactMap { $0.health.isHealthy ? $0.dialled : nil }
            guard !healthy.isEmpty else { return [] }
            self.turn &+= 1
            let first = self.turn % healthy.count
            return first == 0 ? healthy : Array(healthy[first...] + healthy[..<first])
        }

        init(_ settings: ServiceSettings) {
            self.settings = settings
            self.targets = settings.targets.map {
                Target(
                    address: $0, dialled: DialTarget(host: $0.host.description, port: $0.port),
                    health: HealthTracker(unhealthyAfter: settings.health.unhealthyAfter))
            }
        }
    }

    private let services: Mutex<[String: Service]>
    private let changed: Mutex<(@Sendable () -> Void)?> = Mutex(nil)
    private let times = Mutex(CheckTimes())
    private let logger: Logger

    init(_ settings: [ServiceSettings], logger: Logger) {
        self.services = Mutex(Self.table(settings))
        self.logger = logger
    }

    /// Called, on any thread, when a service becomes healthy or unhealthy or the list changes.
    func onChange(_ body: @escaping @Sendable () -> Void) { self.changed.withLock { $0 = body } }

    /// All services by name.
    var snapshot: [Service] {
        self.services.withLock { services in services.values.sorted { $0.settings.name < $1.settings.name } }
    }

    func offers(_ name: String) -> Bool { self.services.withLock { $0.keys.contains(name) } }

    func health(of name: String) -> StreamRouter.ServiceHealth {
        self.services.withLock { services in
            guard let service = services[name] else { return .notOffered }
            return service.isHealthy ? .healthy : .unhealthy(reason: service.targets.first?.health.reason ?? "unknown")
        }
    }

    /// The targets to try for one stream, best first.
    func targets(for name: String) -> [DialTarget] { self.services.withLock { $0[name]?.nextTargets() ?? [] } }

    /// New settings take the place of the old; a service that did not change keeps what is known of it.
    func replace(_ settings: [ServiceSettings]) {
        self.services.withLock { services in
            var table = Self.table(settings)
            for (name, old) in services where table[name]?.settings == old.settings { table[name] = old }
            services = table
        }
        self.notify()
    }

    private static func table(_ settings: [ServiceSettings]) -> [String: Service] {
        Dictionary(settings.map { ($0.name, Service($0)) }, uniquingKeysWith: { first, _ in first })
    }

    private func notify() { self.changed.withLock { $0 }?() }

    // MARK: Checks

    /// Checks every target at its interval until cancelled. A service that is slow to answer delays no other.
    func run(group: any EventLoopGroup) async {
        let probe = HealthProbe(group: group)
        await withDiscardingTaskGroup { tasks in
            while !Task.isCancelled {
                let services = self.snapshot
                let (due, next) = self.times.withLock { $0.look(at: services.map(\.settings), now: .now) }
                for service in services where due.contains(service.settings.name) {
                    tasks.addTask {
                        await self.check(service, with: probe)
                        self.times.withLock { $0.checked(service.settings.name) }
                    }
                }
                try? await Task.sleep(until: next, clock: .continuous)
            }
        }
        await probe.shutDown()
    }

    private func check(_ service: Service, with probe: HealthProbe) async {
        await withTaskGroup(of: (HostPort, String?).self) { group in
            for target in service.targets {
                group.addTask { (target.address, await probe.check(target.address, service.settings.health)) }
            }
            for await (address, failure) in group { self.record(failure, of: address, service: service.settings.name) }
        }
    }

    private func record(_ failure: String?, of address: HostPort, service name: String) {
        let verdict: (flipped: Bool, serviceFlipped: Bool) = self.services.withLock { services in
            guard var service = services[name], let index = service.targets.firstIndex(where: { $0.address == address }) else {
                return (false, false)
            }
            let before = service.isHealthy
            let flipped = service.targets[index].health.record(failure: failure)
            services[name] = service
            return (flipped, service.isHealthy != before)
        }
        guard verdict.flipped else { return }
        let metadata: Logger.Metadata = ["service": "\(name)", "target": "\(address)", "reason": "\(failure ?? "none")"]
        if failure == nil {
            self.logger.notice("service target is healthy", metadata: metadata)
        } else {
            let event: Logger.Metadata = verdict.serviceFlipped ? .event(.serviceUnhealthy) : [:]
            self.logger.warning("service target is unhealthy", metadata: metadata.merging(event) { $1 })
        }
        if verdict.serviceFlipped { self.notify() }
    }
}
