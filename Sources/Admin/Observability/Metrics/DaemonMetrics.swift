import Instruments
import Support

/// The metrics of a daemon as a whole. Every other metric is declared by the component that counts it.
package struct DaemonMetrics: Sendable {
    package typealias Gauge = MetricsRegistry.Gauge

    package let registry: MetricsRegistry
    package let clients: Gauge
    package let openFds: Gauge
    package let memory: Gauge
    package let memoryBudget: Gauge
    package let residentMemory: Gauge

    package init(registry: MetricsRegistry) {
        self.registry = registry
        clients = registry.gauge("gotunnel_clients", help: "Clients with a session on this server.")
        openFds = registry.gauge("gotunnel_open_fds", help: "Open file descriptors of the process.")
        memory = registry.gauge("gotunnel_memory_bytes", help: "Bytes charged to the memory budget.")
        memoryBudget = registry.gauge("gotunnel_memory_budget_bytes", help: "The memory budget.")
        residentMemory = registry.gauge("gotunnel_resident_memory_bytes", help: "Resident set size of the process.")
        registry.gauge("gotunnel_build_info", help: "Always 1; the version is the label.", labels: [("version", Version.current)])
            .set(1)
    }

    package enum WatchdogMargin: String, Sendable { case now, lowest }

    /// `gotunnel_watchdog_margin_ratio{which}`: only exported under a watchdog.
    package func watchdogMargin(_ which: WatchdogMargin) -> Gauge {
        registry.gauge(
            "gotunnel_watchdog_margin_ratio",
            help: "Fraction of the watchdog interval left when the slowest component responded: latest and lowest.",
            labels: [("which", which.rawValue)])
    }

    /// `gotunnel_certificate_expiry_timestamp_seconds{which}`: when this process's certificate (`own`) or the first of its
    /// trusted CAs (`authority`) expires. Only exported when a CA is configured.
    package func certificateExpiry(_ which: String) -> Gauge {
        registry.gauge(
            "gotunnel_certificate_expiry_timestamp_seconds",
            help: "Expiry of this process's certificate (own) or of its trusted CA (authority), as Unix time.",
            labels: [("which", which)])
    }

    /// Keeps file descriptors and resident memory up to date at each scrape.
    package func observeProcess() {
        registry.onScrape { [openFds, residentMemory] in
            openFds.set(ProcessUsage.openFds())
            residentMemory.set(ProcessUsage.residentBytes())
        }
    }
}
