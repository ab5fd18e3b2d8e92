import Netlink

/// A base chain of the trace's own, which shows that a packet has come that far.
///
/// Each hook has one at either end. So has each table of iptables-legacy, whose rules no trace shows.
enum Checkpoint: Hashable, Sendable {
    case start(Ruleset.Chain.Hook)
    case before(LegacyTableName, Ruleset.Chain.Hook)
    case after(LegacyTableName, Ruleset.Chain.Hook)
    case end(Ruleset.Chain.Hook)

    /// iptables refuses rules that drop in the table `nat`.
    enum LegacyTableName: String, CaseIterable, Sendable {
        case raw, mangle, filter, security

        fileprivate var priority: Int32 {
            switch self {
            case .raw: -300
            case .mangle: -150
            case .filter: 0
            case .security: 50
            }
        }

        fileprivate var hooks: [Ruleset.Chain.Hook] {
            switch self {
            case .raw: [.prerouting, .output]
            case .mangle: Checkpoint.hooks
            case .filter, .security: [.input, .forward, .output]
            }
        }
    }

    private static let hooks: [Ruleset.Chain.Hook] = [.prerouting, .input, .forward, .output, .postrouting]

    static let all: [Checkpoint] =
        Self.hooks.flatMap { [.start($0), .end($0)] }
        + LegacyTableName.allCases.flatMap { table in table.hooks.flatMap { [.before(table, $0), .after(table, $0)] } }

    static let byName: [String: Checkpoint] = Dictionary(uniqueKeysWithValues: Self.all.map { ($0.name, $0) })

    var hook: Ruleset.Chain.Hook {
        switch self {
        case .start(let hook), .before(_, let hook), .after(_, let hook), .end(let hook): hook
        }
    }

    var isStart: Bool { self == .start(self.hook) }

    var name: String {
        switch self {
        case .start(let hook): "\(hook)_start"
        case .before(let table, let hook): "\(hook)_before_\(table)"
        case .after(let table, let hook): "\(hook)_after_\(table)"
        case .end(let hook): "\(hook)_end"
        }
    }

    /// The extremes are the kernel's own: br_netfilter has the lowest, and conntrack the highest.
    var priority: Int32 {
        switch self {
        case .start: .min + 1
        case .before(let table, _): table.priority - 1
        case .after(let table, _): table.priority + 1
        case .end: .max - 1
        }
    }
}
