import Addresses

@testable import Netlink
@testable import NodeNetwork

/// A state in about the words of ip(8) and nft(8).
extension KernelState {
    var text: String {
        var lines = self.sysctls.map { "sysctl \($0) \($1)" }.sorted()
        for case let family? in [self.ipv4, self.ipv6] {
            lines += ["", "address \(family.plan.deviceAddress?.description ?? "none")"]
            lines += family.routing.rules.enumerated().sorted { ($0.1.priority, $0.0) < ($1.1.priority, $1.0) }.map(\.1.text)
            lines += family.routing.routes.map(\.text)
        }
        lines += [""] + self.ruleset.sets.map(\.text)
        for chain in self.ruleset.chains {
            lines += [
                "", "chain \(chain.name)" + (chain.base.map { ": \($0.kind) hook \($0.hook) priority \($0.priority)" } ?? ""),
            ]
            lines += chain.rules.map { "    " + $0.map(\.text).joined(separator: " ") }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}

private func hex(_ number: UInt32) -> String { "0x" + String(number, radix: 16) }

private func span(_ ports: ClosedRange<Int>) -> String {
    ports.count == 1 ? "\(ports.lowerBound)" : "\(ports.lowerBound)-\(ports.upperBound)"
}

extension RoutingRule {
    var text: String {
        let action =
            switch self.action {
            case .lookUp(let table): "lookup \(table)"
            case .goto(let priority): "goto \(priority)"
            default: "\(self.action)"
            }
        let words: [String?] = [
            "rule \(self.priority):", self.isInverted ? "not" : nil, self.source.map { "from \($0)" },
            self.destination.map { "to \($0)" },
            self.mask == 0 ? nil : "fwmark \(hex(self.mark))/\(hex(self.mask))", self.inputInterface.map { "iif \($0)" },
            self.typeOfService == 0 ? nil : "tos \(self.typeOfService)", self.transport.map { "\($0)" },
            self.sourcePorts.map { "sport \(span($0))" },
            self.destinationPorts.map { "dport \(span($0))" }, action, self.ignoresDefaultRoute ? "suppress_prefixlength 0" : nil,
        ]
        return words.compactMap(\.self).joined(separator: " ")
    }
}

extension Route {
    fileprivate var text: String {
        let way = self.gateways.first.map { "via \($0)" } ?? "dev gotunnel0"
        return "route \(self.destination) \(way) src \(self.source?.description ?? "") table \(self.table) metric \(self.metric)"
    }
}

extension Ruleset.NamedSet {
    fileprivate var text: String {
        let elements: [String] =
            switch self.elements {
            case .ranges(let ranges): ranges.map(\.description)
            case .endpoints(let endpoints): endpoints.map(\.description)
            case .translations(let map): map.map { "\($0) : \($1)" }.sorted()
            default: ["\(self.elements)"]
            }
        return "set \(self.name) { \(elements.joined(separator: ", ")) }"
    }
}

extension Statement {
    fileprivate var text: String {
        let name = Mirror(reflecting: self).children.first?.label ?? "\(self)"
        switch self {
        case .answeredAt(let set, let isReply): return "\(isReply ? "replyFrom" : "requestFrom") @\(set.name)"
        case .family(let family): return "\(family)"
        case .transport(let transport): return "\(transport)"
        case .reject: return name
        case .destinationPort(let ports), .originalDestinationPort(let ports), .sourcePort(let ports):
            return "\(name) \(span(ports))"
        case .inputInterface(let text), .otherInputInterface(let text), .outputInterface(let text), .goto(let text),
            .jump(let text), .sourceRouted(let text):
            return "\(name) \(text)"
        case .mark(let mark), .socketMark(let mark), .setMark(let mark), .addMark(let mark), .answerToMarked(let mark),
            .setConnectionMark(let mark),
            .mergeMark(let mark, _):
            return "\(name) \(hex(mark))"
        case .markBits(let bits, let mask): return "mark \(hex(bits & mask))/\(hex(mask))"
        case .keepDestination(let family): return "\(name) \(family)"
        default: return self.set.map { "\(name) @\($0.name)" } ?? "\(self)"
        }
    }
}
