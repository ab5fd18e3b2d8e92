import Addresses
import Logging
import Synchronization
import Systemd
import TunnelWire

/// Logs who connects to mapped ports from the network, for fail2ban. The targets see only the worker's own address.
final class CallerLog: Sendable {
    private let logger: Logger
    private let budget = Mutex(CallerBudget())

    init(logger: Logger) { self.logger = logger }

    /// - Parameter source: `192.0.2.1:40000` or `[2001:db8::1]:40000`.
    func note(_ source: String, at port: ListenPort, of holder: PortHolder) {
        // Anyone can forge the source of a datagram, and so have another banned.
        guard self.logger.logLevel <= .debug, !port.isUDP, let caller = HostPort(source)?.address?.unmapped, !caller.isLoopback,
            let suppressed = self.budget.withLock({ $0.admit(caller, port: port.number, now: .now) })
        else { return }
        let fields: Logger.Metadata = [
            "caller": "\(caller)", "client": "\(holder.client)", "exposure": "\(holder.exposure)", "port": "\(port)",
            "suppressed": "\(suppressed)",
        ]
        self.logger.debug("mapped port was called", metadata: fields.merging(.event(.portCalled)) { $1 })
    }
}

/// Bounds the lines about callers. Each level may use only a part of the next one's lines, so that neither one caller nor one
/// network can hide the others. Pure.
struct CallerBudget {
    private enum Account: Hashable {
        case callerAtPort(CIDR, UInt16)
        case caller(CIDR)
        case network(CIDR)
        case all

        var linesPerMinute: Int {
            switch self {
            // By default, fail2ban acts on five.
            case .callerAtPort: 10
            case .caller: 30
            case .network: 120
            // A burst stays below journald's limit, which would drop the daemon's other lines too.
            case .all: 3_000
            }
        }
    }

    /// Only a line that is written adds entries, which bounds them too.
    private var lines: [Account: Int] = [:]
    private var minuteEnds: ContinuousClock.Instant?
    private var suppressed: Int = 0

    /// Returns nil to leave the line out, and otherwise how many were left out since the last one, of any caller.
    mutating func admit(_ address: IPAddress, port: UInt16, now: ContinuousClock.Instant) -> Int? {
        if now >= self.minuteEnds ?? now {
            self.lines = [:]
            self.minuteEnds = now + .seconds(60)
        }
        // One IPv6 machine can use any address of its /64.
        let caller = CIDR(around: address, length: address.isIPv6 ? 64 : 32)
        let network = CIDR(around: address, length: address.isIPv6 ? 48 : 24)
        let accounts: [Account] = [.callerAtPort(caller, port), .caller(caller), .network(network), .all]
        guard accounts.allSatisfy({ self.lines[$0, default: 0] < $0.linesPerMinute }) else {
            self.suppressed += 1
            return nil
        }
        for account in accounts { self.lines[account, default: 0] += 1 }
        defer { self.suppressed = 0 }
        return self.suppressed
    }
}
