import AdminModel
import ClusterRecords
import Identity
import Support

/// `enrolment export` and `enrolment import`.
extension EnrolmentAdmin {
    private static let nameLimit: Int = 5

    func export() -> EnrolmentBackup {
        EnrolmentBackup(self.shared.enrolment.records, cluster: self.shared.directory.leadership?.cluster?.description)
    }

    func restore(_ backup: EnrolmentBackup) async throws -> ActionResult {
        let all: [ImportedWorker] = try backup.importedWorkers()
        let contested: [String] = all.filter { $0.record != nil && self.isUsedWithSharedToken($0.name) }.map(\.name)
        // First, so that no worker is admitted without its policy.
        var messages: [String] = try await self.restore(
            settings: backup.settings, of: Set(all.map(\.name)).subtracting(contested))
        messages += try await self.restoreDirectLinks(backup)
        if backup.podPortsByDefault == true, !self.shared.enrolment.records.isOn(byDefault: .podPorts) {
            try await self.service.writer.administer { $0.turnOn(byDefault: .podPorts) }
        }
        var results: [ImportedWorker.Result] = contested.map {
            ($0, .skipped("a client with a shared token has the name"), false)
        }
        var queue: ArraySlice<ImportedWorker> = all.filter { !contested.contains($0.name) }[...]
        while !queue.isEmpty {
            let part: [ImportedWorker.Result] = try await self.service.writer.administer {
                [queue] transaction throws(EnrolmentError) in try transaction.importWorkers(queue)
            }
            results += part
            queue = queue.dropFirst(part.count)
        }
        return ActionResult(messages: Self.describe(results, enrolled: Set(backup.workers.map(\.name))) + messages)
    }

    /// Such a client would lose its name to an enrolled worker.
    private func isUsedWithSharedToken(_ name: String) -> Bool {
        let directory: ClusterDirectory = self.shared.directory
        return (directory.holders(of: name).map(\.record) + [directory.ownRecord(of: name)].compactMap(\.self))
            .contains { $0.credential == .shared || $0.credential == .pattern }
    }

    private static func describe(_ results: [ImportedWorker.Result], enrolled: Set<String>) -> [String] {
        func count(_ outcome: ImportedWorker.Outcome) -> Int {
            results.count { $0.outcome == outcome && enrolled.contains($0.name) }
        }
        var lines: [String] = ["workers imported: \(count(.imported)); already enrolled and left unchanged: \(count(.present))"]
        let skipped: [String] = results.compactMap {
            if case .skipped(let reason) = $0.outcome { "\($0.name) (\(reason))" } else { nil }
        }
        if !skipped.isEmpty {
            lines.append("not imported: \(PrintableText.list(skipped, limit: Self.nameLimit)); invite them anew if they exist")
        }
        let moved: [String] = results.filter(\.lacksAddress).map(\.name)
        if !moved.isEmpty {
            lines.append(
                "node addresses that are taken or have changed: \(moved.count) "
                    + "(\(moved.prefix(Self.nameLimit).joined(separator: ", "))); run gotunnelctl join --node-network on those workers"
            )
        }
        return lines
    }

    /// - Parameter exported: the workers that had these settings.
    private func restore(settings text: String?, of exported: Set<String>) async throws -> [String] {
        let current: SettingsDocument = self.settings.show()
        guard let text, text != current.text else { return [] }
        guard current.text.isEmpty else { return ["the cluster has other settings than the backup, and keeps them"] }
        let document = SettingsDocument(revision: current.revision, text: text)
        let losses: [String] = try self.settings.losses(under: document, except: exported)
        guard losses.isEmpty else {
            return ["the settings were not imported, because \(losses.joined(separator: "; ")); see gotunnelctl settings edit"]
        }
        return try await self.settings.apply(document).messages
    }

    private func restoreDirectLinks(_ backup: EnrolmentBackup) async throws -> [String] {
        guard !self.shared.enrolment.records.isOn(byDefault: .directLinks) else { return [] }
        if backup.directLinksByDefault == true { try await self.service.writer.administer { $0.turnOn(byDefault: .directLinks) } }
        guard backup.directLinksByDefault == nil, backup.addresses != nil, self.shared.rules.current.directLinks == nil else {
            return []
        }
        return [
            "direct links are off, because this export does not say whether they were on: to turn them on, add "
                + "kubernetes: {direct_links: true} with gotunnelctl settings edit"
        ]
    }
}
