import Settings

/// What `init`, `join` or `readdress` does to a configuration file, whether or not the operator has edited it.
struct ConfigurationChange: Sendable {
    /// The file's contents afterwards.
    private(set) var text: String
    /// Whether that is the generated text, or an earlier one with the same meaning.
    private(set) var isGenerated: Bool = true
    private(set) var steps: [Step] = []

    /// - Parameters:
    ///   - earlier: the text that is generated from the existing record.
    ///   - explicit: the keys that the command's options name.
    init(_ existing: Installation, earlier: String?, generated: String, explicit: Set<String>) throws(SetupError) {
        let path: String = existing.configurationPath
        self.text = generated
        guard let present = existing.configuration, let old = earlier.flatMap(ConfigValue.init(parsing:)),
            let new = ConfigValue(parsing: generated)
        else {
            if existing.unfinished != nil, existing.isEdited, existing.configuration != generated { self.steps = [.backUp(path)] }
            let conflict: Step.Conflict = existing.hasForeignConfiguration ? .keep : .replace
            self.steps.append(.file(path, contents: generated, mode: 0o644, ifDifferent: conflict))
            return
        }
        let edited = ConfigValue(parsing: present)
        let merge = ConfigMerge(old: old, new: new, edited: edited ?? old, explicit: explicit)
        let overridden: [Step] = try Self.overrides(of: merge.changedKeys, to: new, in: existing, explicit: explicit)
        self.isGenerated = !existing.isEdited || present == generated
        if merge.result == edited ?? old {
            self.text = present
        } else if existing.isEdited {
            guard edited != nil else {
                throw SetupError(
                    .configuration, "\(path) is not valid YAML; see gotunnelctl config check, then repeat this command")
            }
            let inPlace: String? = ConfigEditor.edit(present, to: merge.result)
            let lines: [String] = merge.result.keys.flatMap { merge.result[$0]?.lines(key: $0, indent: "") ?? [] }
            self.text = inPlace ?? lines.joined(separator: "\n") + "\n"
            if inPlace == nil || merge.overwritesEdit { self.steps = [.backUp(path)] }
        }
        self.steps += [.rewrite(path, contents: self.text)] + overridden
    }

    /// A drop-in is never changed. Where it decides a key, an option for that key would have no effect.
    private static func overrides(
        of keys: [String], to new: ConfigValue, in existing: Installation, explicit: Set<String>
    ) throws(SetupError) -> [Step] {
        var steps: [Step] = []
        for (path, text) in existing.dropIns.sorted(by: { $0.key < $1.key }) {
            guard let dropIn = ConfigValue(parsing: text) else { continue }
            for key in keys {
                guard let value = dropIn.value(at: key), !value.isMapping, value != .nothing, value != new.value(at: key) else {
                    continue
                }
                if explicit.contains(key) { throw SetupError(.configuration, "\(path) sets \(key); change or remove it there") }
                steps.append(.task("set \(key)") { .skipped("\(path) overrides it") })
            }
        }
        return steps
    }
}
