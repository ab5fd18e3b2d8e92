import Settings
import Support

/// Reads one entry of `faults:`.
enum FaultReader {
    /// Nil if the entry is invalid, which is then in the report.
    static func read(_ section: Section) -> FaultPlan? {
        // The valid keys depend on the action.
        guard let action = self.action(section) else { return nil }
        let (who, other) = self.sides(section, action)
        let timing = self.timing(section)
        let lasts = section.value("for", .times)
        section.finish()
        guard let who, let timing, lasts != nil || !section.has("for") else { return nil }
        return FaultPlan(action, who, other: other, timing, lasts: lasts, line: section.line)
    }

    /// The actions without parameters.
    private static let simple: [FaultAction] = [
        .kill, .killWithDisk, .stop, .restart, .upgrade, .drain, .move, .reboot, .reset, .cut, .cutOneWay, .ring, .fillDisk,
        .rotateToken, .changeAccess, .replaceVoter, .dropFleet, .cutFromEtcd,
    ]
    private static let parameterized = ["flap", "loss", "rate", "delay", "starve", "exhaust_files", "clock", "hang"]

    private static func action(_ section: Section) -> FaultAction? {
        let names = Self.simple.map(\.name) + Self.parameterized
        let rule = Rule<String>("a fault", example: "kill") { text, _ in
            if names.contains(text) { return .success(text) }
            return .failure(
                .init(
                    message: "there is no fault \(PrintableText.quoted(text))",
                    suggestion: Spelling.nearest(to: text, among: names),
                    hint: Spelling.nearest(to: text, among: names) == nil
                        ? "choose from: \(names.sorted().joined(separator: ", "))" : nil))
        }
        guard section.has("do") else {
            section.report.problem(section.line, section.keyPath("do"), "the fault has no action", "write do: kill")
            return nil
        }
        guard let name = section.value("do", rule) else { return nil }
        func needed<Value>(_ key: String, _ rule: Rule<Value>) -> Value? {
            if !section.has(key) {
                section.report.problem(
                    section.line, section.keyPath(key), "\(name) requires this key", "write \(key): \(rule.example)")
            }
            return section.value(key, rule)
        }
        switch name {
        case "flap": return needed("period", .time).map { .flap($0) }
        case "loss": return needed("share", .share).map { .loss($0) }
        case "rate": return needed("bytes_per_second", .size(1_000...(10 << 30), example: "1MiB")).map { .rate($0) }
        case "delay": return needed("by", .time).map { .delay($0) }
        case "starve": return needed("share", .share).map { .starve($0) }
        case "exhaust_files":
            return (section.has("more") ? section.value("more", .number(0...100_000, example: "0")) : 0).map { .exhaustFiles($0) }
        case "clock": return needed("rate", .decimal(0.5...2, example: "1.1")).map { .clock($0) }
        case "hang": return needed("part", .word(HungPart.self, example: "loop")).map { .hang($0.rawValue) }
        default: return Self.simple.first { $0.name == name }
        }
    }

    enum HungPart: String, CaseIterable { case loop, control }

    private static func sides(_ section: Section, _ action: FaultAction) -> (Target?, Target?) {
        if section.has("between") { return self.between(section, action) }
        let who = section.value("who", .target)
        switch action {
        case .ring, .rotateToken, .dropFleet: return (who ?? .allServers, nil)
        case .cut, .cutOneWay, .flap: return (self.required(who, section), section.value("from", .target) ?? .everyone)
        default: return (self.required(who, section), nil)
        }
    }

    private static func between(_ section: Section, _ action: FaultAction) -> (Target?, Target?) {
        func problem(_ wrong: String, _ hint: String) -> (Target?, Target?) {
            section.report.problem(section.line(of: "between"), section.keyPath("between"), wrong, hint)
            return (nil, nil)
        }
        let both = section.list("between", .target, example: "[worker-1, active]") ?? []
        for key in ["who", "from"] where section.has(key) {
            _ = section.node(key)
            return problem("between and \(key) are both given", "remove one of the two")
        }
        guard action.hasTwoSides else { return problem("\(action.name) has no two sides", "write who: leader instead") }
        guard case .list(let items)? = section.node("between")?.content, items.count == both.count else { return (nil, nil) }
        guard both.count == 2 else {
            return problem("expected two sides, found \(both.count)", "write between: [worker-1, active]")
        }
        return (both[0].value, both[1].value)
    }

    private static func required(_ who: Target?, _ section: Section) -> Target? {
        if who == nil, !section.has("who") {
            section.report.problem(section.line, section.keyPath("who"), "the fault has no target", "write who: leader")
        }
        return who
    }

    private static func timing(_ section: Section) -> FaultPlan.Timing? {
        let given = ["at", "every", "random", "times"].filter { section.has($0) }
        guard given.count == 1 else {
            for key in given + ["first", "pause"] { _ = section.node(key) }
            section.report.problem(
                section.line, section.keyPath(given.first ?? "at"),
                given.isEmpty ? "the fault has no time" : "the fault has more than one time: \(given.joined(separator: ", "))",
                "write one of at: 10s, every: 5s, random: 3s..10s, times: 10")
            return nil
        }
        if section.has("at") { return section.value("at", .time).map { .at($0) } }
        if section.has("every") {
            let first = section.value("first", .time)
            return section.value("every", .time).map { .every($0, first: first ?? .zero) }
        }
        if section.has("times") {
            let pause = section.value("pause", .times) ?? Duration.zero...Duration.zero
            return section.value("times", .number(1...1_000, example: "10")).map { .sequence(times: $0, pause: pause) }
        }
        return section.value("random", .times).map { .random($0) }
    }
}

extension Rule where Value == Target {
    /// A selector such as `leader`, or a process name.
    static let target = Rule("a target", example: "leader") { text, _ in
        if let word = Target.words.first(where: { $0.name == text }) { return .success(word) }
        if let name = Names.processName(text), name.contains("-") || name.contains(".") { return .success(.named(name)) }
        let words = Target.words.map(\.name)
        return .failure(
            .init(
                message: "\(PrintableText.quoted(text)) is neither a name nor one of \(words.joined(separator: ", "))",
                suggestion: Spelling.nearest(to: text, among: words)))
    }
}
