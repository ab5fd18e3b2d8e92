import Support

/// Decodes `server.services`.
extension ServerDecoder {
    func services(_ services: Section) -> [ServiceSettings] {
        guard services.keys.count <= Bounds.services else {
            report.problem(
                services.line, services.path, "expected at most \(Bounds.services) services, found \(services.keys.count)",
                "remove some")
            return []
        }
        var found: [ServiceSettings] = []
        for (key, entry) in services.named() {
            let name = Names.label(key.value)
            if name == nil {
                report.problem(
                    key.line, key.path,
                    "\(PrintableText.quoted(key.value)) is not a valid name (letters, digits and hyphens, at most 63 bytes)",
                    "write \(Names.suggestion(for: key.value)):")
            } else if found.contains(where: { $0.name == name }) {
                report.problem(key.line, key.path, "duplicate service name", "choose another name")
            }
            found.append(service(name ?? "unnamed", entry))
        }
        return found.sorted { $0.name < $1.name }
    }

    private func service(_ name: String, _ entry: Section) -> ServiceSettings {
        let targets = entry.list("targets", .target("127.0.0.1:6443"))
        if !entry.has("targets") || (targets?.isEmpty == true && !entry.hasItems("targets")) {
            report.problem(
                entry.line(of: "targets"), entry.keyPath("targets"), "a service needs a target",
                Hint.addition("targets: [\"127.0.0.1:6443\"]"))
        }
        report.duplicates(targets ?? [], what: "the target", hint: "remove one of the two", same: ==)
        var service = ServiceSettings(name: name, targets: targets?.map(\.value) ?? [])
        service.hedgeDial = entry.value("hedge_dial", .boolean) ?? false
        service.mappedBy = entry.value("mapped_by", .processName)
        service.portProtocol = entry.portProtocol()
        service.proxyProtocol = entry.proxyProtocol(over: service.portProtocol)
        service.idleTimeout = entry.idleTimeout(over: service.portProtocol)
        for target in targets ?? [] { entry.check(target, carries: service.portProtocol) }
        if let health = entry.section("health") {
            service.health = self.health(health)
            if service.portProtocol == .udp, !health.has("type") {
                report.problem(
                    health.line(of: "type"), health.keyPath("type"), "the default, tcp, may not suit a UDP target",
                    "write type: tcp if it listens there too, else type: passive")
            }
        }
        entry.finish()
        return service
    }

    private func health(_ section: Section) -> HealthSettings {
        var health = HealthSettings(section.value("type", .word(HealthSettings.Kind.self, example: "https")) ?? .tcp)
        health.path = section.value("path", .httpPath) ?? health.path
        // HAProxy counts this in milliseconds, and Kubernetes in seconds.
        health.interval =
            section.value(
                "interval", .duration(.milliseconds(100)...Duration.seconds(3_600), example: "2s", bareBelow: .seconds(100)))
            ?? health.interval
        health.timeout =
            section.value("timeout", .duration(.milliseconds(10)...Duration.seconds(60), example: "1s")) ?? health.timeout
        if section.has("timeout") { health.slowAfter = nil }
        health.resetAfter =
            section.value("reset_after", .duration(.zero...Duration.seconds(3_600), example: "10s"))
            ?? health.resetAfter
        health.unhealthyAfter = section.value("unhealthy_after", .number(1...100, example: "2")) ?? health.unhealthyAfter
        health.insecure = section.value("insecure", .boolean) ?? health.insecure
        if health.kind != .http, health.kind != .https, section.has("path") {
            report.problem(
                section.line(of: "path"), section.keyPath("path"), "a \(health.kind.rawValue) check has no path",
                "write type: https or remove path")
        }
        section.finish()
        return health
    }
}
