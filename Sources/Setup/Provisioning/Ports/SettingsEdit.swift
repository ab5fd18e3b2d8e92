import Identity
import Settings

/// What `gotunnelctl service` and `settings show` do to the text of the cluster settings. Other lines and comments stay.
package enum SettingsEdit {
    /// Returns `text` itself if it has this service already.
    /// - Parameter mappedBy: the worker whose mapped port the target is.
    package static func adding(_ name: String, target: TargetAddress, mappedBy: String? = nil, to text: String) throws -> String {
        let settings = try SharedSettings(parsing: text, name: "settings")
        if let old = settings.services.first(where: { $0.name == name }) {
            if old.targets.contains(target) { return text }
            let targets = old.targets.map(\.description).joined(separator: ", ")
            throw SetupError(.usage, "\(name) already leads to \(targets); remove it first, or run gotunnelctl settings edit")
        }
        var service: ConfigValue = .mapping([("targets", .list([.string(target)]))])
        // A port that is listed by itself stays mapped anyway.
        let isListed: Bool = (settings.ports ?? []).contains { $0.first == target.hostPort?.port && $0.last == $0.first }
        if let mappedBy, !isListed { service = service.setting(["mapped_by"], to: .string(mappedBy)) }
        return try Self.setting(name, under: "services", to: service, in: text)
    }

    /// Returns `text` itself if it has the key `lan_hosts`, whatever that lists.
    package static func adding(_ host: LANHost, to text: String) throws -> String {
        guard try SharedSettings(parsing: text, name: "settings").lanHosts == nil else { return text }
        let ports: [ConfigValue] = host.ports.map { .text("\($0)", quoted: false) }
        let entry: ConfigValue = .mapping([("address", .string(host.range)), ("ports", .list(ports))])
        return try Self.setting("lan_hosts", under: "kubernetes", to: .list([entry]), in: text)
    }

    /// Returns `text` itself if it names a distribution.
    package static func adding(_ distribution: Distribution, to text: String) throws -> String {
        guard try SharedSettings(parsing: text, name: "settings").distribution == nil else { return text }
        return try Self.setting("distribution", under: "kubernetes", to: .text(distribution.rawValue, quoted: false), in: text)
    }

    /// Returns `text` itself if `allow_ports` has these already.
    package static func admitting(_ ports: [Int], in text: String) throws -> String {
        let admitted: [PortRange] = try SharedSettings(parsing: text, name: "settings").nodePorts ?? []
        let missing: [Int] = admitted.lacking(ports)
        guard !missing.isEmpty else { return text }
        let entries: [String] = admitted.map(\.description) + missing.map(\.description)
        return try Self.setting("allow_ports", under: "kubernetes", to: .list(entries.map { .text($0, quoted: false) }), in: text)
    }

    /// Nil if there is no such service.
    package static func removing(_ name: String, from text: String) throws -> String? {
        guard try SharedSettings(parsing: text, name: "settings").services.contains(where: { $0.name == name }) else {
            return nil
        }
        return try Self.setting(name, under: "services", to: nil, in: text)
    }

    /// With its key set, unless the text has that key or is invalid. A text that cannot be edited in place, such as `{}` or JSON,
    /// is written anew in block style.
    static func stating(_ choice: InitDefault, is isOn: Bool, in text: String) -> String {
        guard let settings = try? SharedSettings(parsing: text, name: "settings"), settings.value(of: choice) == nil else {
            return text
        }
        let value: ConfigValue = .text("\(isOn)", quoted: false)
        if let edited = try? Self.setting(choice.key, under: "kubernetes", to: value, in: text) { return edited }
        let wanted: ConfigValue = Self.root(ConfigValue(parsing: text) ?? .nothing, with: value, at: ["kubernetes", choice.key])
        return wanted.keys.flatMap { wanted[$0]?.lines(key: $0, indent: "") ?? [] }.map { $0 + "\n" }.joined()
    }

    private static func setting(_ name: String, under section: String, to value: ConfigValue?, in text: String) throws -> String {
        guard let root = ConfigValue(parsing: text), root.isMapping else {
            // Nothing but comments.
            let lines = ConfigValue.nothing.setting([name], to: value).lines(key: section, indent: "")
            return text + (text.isEmpty || text.hasSuffix("\n") ? "" : "\n") + lines.map { $0 + "\n" }.joined()
        }
        guard let edited = ConfigEditor.edit(text, to: Self.root(root, with: value, at: [section, name])) else {
            throw SetupError(
                .configuration, "the layout of the settings does not allow this change; run gotunnelctl settings edit")
        }
        return edited
    }

    /// The settings may stand under a line `server:`, as in a server's file.
    private static func root(_ root: ConfigValue, with value: ConfigValue?, at path: ArraySlice<String>) -> ConfigValue {
        root.setting(root.keys == ["server"] ? ["server"] + path : path, to: value)
    }
}

extension ConfigValue {
    /// With the value at this path replaced, added or, for nil, removed. Names are compared as the decoder does, in lower case.
    fileprivate func setting(_ path: ArraySlice<String>, to value: ConfigValue?) -> ConfigValue {
        guard let first = path.first else { return value ?? .nothing }
        let key = self.keys.first { $0.lowercased() == first } ?? first
        let new = path.count == 1 ? value : (self[key] ?? .nothing).setting(path.dropFirst(), to: value)
        let keys = self[key] == nil ? self.keys + [key] : self.keys
        return .mapping(keys.compactMap { other in (other == key ? new : self[other]).map { (other, $0) } })
    }
}
