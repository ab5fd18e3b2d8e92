/// A three-way merge: applies what a setup command changes in the generated configuration to the operator's edited one.
struct ConfigMerge {
    /// The paths of the keys that the command sets or removes.
    private(set) var changedKeys: [String] = []
    /// Whether a value that the operator wrote is lost.
    private(set) var overwritesEdit: Bool = false
    private(set) var result: ConfigValue = .nothing
    private let explicit: Set<String>

    /// - Parameters:
    ///   - old: what the earlier command generated.
    ///   - explicit: the keys that an option of this command names. They are set even if they were generated the same before.
    init(old: ConfigValue, new: ConfigValue, edited: ConfigValue, explicit: Set<String>) {
        self.explicit = explicit
        self.result = self.merge(old, new, edited, at: "") ?? .nothing
    }

    private mutating func merge(_ old: ConfigValue?, _ new: ConfigValue?, _ edited: ConfigValue?, at path: String) -> ConfigValue?
    {
        let isExplicit: Bool = self.explicit.contains(path)
        guard old != new || isExplicit || self.explicit.contains(where: { path.isEmpty || $0.hasPrefix("\(path).") }) else {
            return edited
        }
        if let new, new.isMapping, !isExplicit {
            let keys: [String] = (edited?.keys ?? []) + new.keys.filter { edited?[$0] == nil }
            let entries = keys.compactMap { key in
                self.merge(old?[key], new[key], edited?[key], at: path.isEmpty ? key : "\(path).\(key)").map { (key, $0) }
            }
            return .mapping(entries)
        }
        self.changedKeys.append(path)
        // An address that the operator has added, such as a load balancer's, stays.
        if !isExplicit, case .list(let wanted)? = new, case .list(let before)? = old, case .list(let present)? = edited {
            return .list(wanted + present.filter { !before.contains($0) && !wanted.contains($0) })
        }
        if edited != nil, edited != old, edited != new { self.overwritesEdit = true }
        return new
    }
}
