import AdminModel
import Daemon
import Support

/// The checks `congestion`, `offload`, `limits` and `expiry`.
enum MachineDiagnosis {
    /// The daemons accept no connections when only this many descriptors are left.
    private static let descriptorReserve = 32
    private static let lowDescriptorLimit = 4_096
    private static let expiryNotice = 30 * 86_400.0

    /// - Parameter inUse: what the running daemon reports, as is `linksOnCubic`.
    static func congestion(setting: String, inUse: String?, linksOnCubic: Int? = nil, resources: ResourceFacts) -> Finding {
        if let linksOnCubic {
            return Finding(
                .congestion, .ok, "links begin with bbr; cubic serves \(linksOnCubic) now, for a delay that others cause")
        }
        let wanted = setting == "system" ? nil : setting == "auto" ? "bbr" : setting
        let predicted =
            wanted.flatMap { resources.allowedCongestionControl.contains($0) ? $0 : nil } ?? resources.defaultCongestionControl
        guard let actual = inUse ?? predicted else { return Finding(.congestion, .skipped, "/proc/sys/net cannot be read") }
        guard let wanted, wanted != actual else {
            return Finding(.congestion, .ok, "links \(inUse == nil ? "would use" : "use") \(actual)")
        }
        let remedy =
            if wanted == predicted {
                "new links will use it; restart the daemon to replace the current ones"
            } else if resources.availableCongestionControl.contains(wanted) {
                "add \(wanted) to the sysctl net.ipv4.tcp_allowed_congestion_control"
            } else {
                "run modprobe tcp_\(wanted), or change congestion_control"
            }
        let effect = wanted == "bbr" ? ", so packet loss costs more throughput" : ""
        return Finding(.congestion, .warning, "links use \(actual) and not \(wanted)\(effect)", remedy: remedy)
    }

    /// Never a warning: a distribution's kernel is no mistake, and most lines are slower than its slowest path.
    /// - Parameter path: what the running daemon reports.
    static func offload(_ path: String) -> Finding {
        let meaning: String =
            switch path {
            case "shortcut": "the pods' TCP segments pass the tunnel unsplit, on any kernel"
            case "tunnel_gso", "tunnel_gso_padded": "the kernel takes an overlay's packets unsplit"
            case "udp_gso": "the kernel takes an overlay's packets in batches; Linux 6.17 and later are about twice as fast"
            case "gro": "the kernel takes an overlay's packets one by one, and joins them; Linux 6.17 and later are much faster"
            case "none":
                "the kernel takes an overlay's packets one by one; from Linux 5.15 it joins them, once root has written 50000 to "
                    + "/sys/class/net/gotunnel0/gro_flush_timeout"
            default: "this version of gotunnelctl does not know that path"
            }
        return Finding(.offload, .ok, "\(PrintableText.clean(path)): \(meaning)")
    }

    /// - Parameter clientLimit: `limits.clients` of a server.
    static func limits(daemon: DaemonFacts, resources: ResourceFacts, clientLimit: Int?, stateDirectory: String) -> [Finding] {
        var findings = [
            resources.conntrack.flatMap {
                Self.usage($0, of: "conntrack entries", "raise the sysctl net.netfilter.nf_conntrack_max")
            },
            resources.disk.flatMap { Self.disk($0, of: daemon, directory: stateDirectory) },
        ]
        guard let process = daemon.status?.process else {
            return findings.compactMap(\.self) + [Finding(.limits, .skipped, daemon.absence)]
        }
        let memory: ResourceRisk? = ResourceRisk.ofMemory(held: process.memoryBytes, budget: process.memoryBudgetBytes)
        findings += [Self.descriptors(process, limit: resources.descriptorLimit), memory.map { Finding($0) }]
        if let clients = daemon.server?.clients, let clientLimit {
            findings.append(Self.usage(.init(used: clients, limit: clientLimit), of: "client sessions", "raise limits.clients"))
        }
        let summary = "\(process.openFds) of \(resources.descriptorLimit ?? 0) file descriptors, \(Self.buffers(process))"
        return findings.compactMap(\.self).orIfEmpty(Finding(.limits, .ok, summary))
    }

    private static func usage(_ usage: ResourceFacts.Usage, of resource: String, reserve: Int = 0, _ remedy: String) -> Finding? {
        let isExhausted = usage.used >= usage.limit - reserve
        guard usage.limit > 0, isExhausted || Double(usage.used) >= 0.8 * Double(usage.limit) else { return nil }
        let message = "\(usage.used) of \(usage.limit) \(resource) are in use\(isExhausted ? ", so no more are accepted" : "")"
        return Finding(.limits, isExhausted ? .fault : .warning, message, remedy: remedy)
    }

    private static func descriptors(_ process: ProcessStatus, limit: Int?) -> Finding? {
        guard let limit else { return Finding(.limits, .skipped, "the daemon's process is not visible in /proc") }
        let remedy = "raise LimitNOFILE in the unit, or the hard limit (ulimit -Hn)"
        let usage = ResourceFacts.Usage(used: process.openFds, limit: limit)
        if let finding = Self.usage(usage, of: "file descriptors", reserve: Self.descriptorReserve, remedy) { return finding }
        guard limit < Self.lowDescriptorLimit else { return nil }
        return Finding(.limits, .warning, "only \(limit) file descriptors are allowed, one per connection", remedy: remedy)
    }

    private static func buffers(_ process: ProcessStatus) -> String {
        "\(HumanText.bytes(process.memoryBytes)) of \(HumanText.bytes(process.memoryBudgetBytes)) for buffers"
    }

    private static func disk(_ disk: StateDisk, of daemon: DaemonFacts, directory: String) -> Finding? {
        // A client that is not running would keep its state in memory, if it started on a read-only file system.
        let isWritten: Bool = daemon.role == .server || daemon.client.map { !($0.stateInMemory ?? false) } ?? false
        return ResourceRisk.of(disk, isWritten: isWritten).map { Finding($0, about: directory) }
    }

    /// - Parameter isComplete: false if the credentials could not be read.
    static func expiry(_ expiries: [Expiry], isComplete: Bool, now: Timestamp) -> [Finding] {
        let sorted = expiries.sorted { $0.date < $1.date }
        let findings = sorted.compactMap { Self.finding(of: $0, now: now) }.limited()
        guard isComplete else { return findings + [Finding(.expiry, .skipped, "the credentials cannot be loaded")] }
        let summary = sorted.first.map { "the first to expire is \($0.subject), on \(Self.day($0.date))" } ?? "nothing expires"
        return findings.orIfEmpty(Finding(.expiry, .ok, summary))
    }

    private static func finding(of expiry: Expiry, now: Timestamp) -> Finding? {
        let left = expiry.date.seconds(since: now)
        guard left > 0 else {
            return Finding(.expiry, .fault, about: expiry.subject, "expired on \(Self.day(expiry.date))", remedy: expiry.remedy)
        }
        // Short-lived credentials are renewed automatically, usually by four fifths of their lifetime.
        let notice = min(Self.expiryNotice, expiry.start.map { expiry.date.seconds(since: $0) / 10 } ?? .infinity)
        guard left <= notice else { return nil }
        return Finding(.expiry, .warning, about: expiry.subject, "expires in \(HumanText.duration(left))", remedy: expiry.remedy)
    }

    private static func day(_ date: Timestamp) -> Substring { date.description.prefix { $0 != "T" } }
}

extension Finding {
    init(_ risk: ResourceRisk, about subject: String? = nil) {
        self.init(.limits, risk.isFault ? .fault : .warning, about: subject, risk.message, remedy: risk.remedy)
    }
}
