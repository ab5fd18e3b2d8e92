import ClusterAPI
import Foundation
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// Runs a script and records what happens. Lines that begin with `>` are commands; the others are the servers' actions.
///
/// ```
/// > cluster ABC              A, B and C start, are linked, and have been up for E
/// > cluster AB of ABC        only A and B start
/// > timeout A                only A's clock advances, to its next election deadline
/// > wait A 500               A's clock advances by 500 ms
/// > sleep A 500              the same, but A reads its clock only at the end
/// > pass 500                 all clocks advance by 500 ms, with a `settle` every 50 ms
/// > deliver A→B vote?        the messages in flight with this prefix, or all of them; `A→` to any server, `→B`
/// > drop A→B                 they are lost
/// > again A→B write          the last delivered or lost message with this prefix arrives once more
/// > late A→B install         holds a message back; `again` delivers it
/// > store AB                 the pending disk writes of A and B complete
/// > settle                   all messages arrive and all disks write at once, until nothing is left to do
/// > elect A                  timeout A and settle, without logging
/// > crash A, restart A, wipe A    silently; what is not on disk is lost; `wipe` also erases the disk
/// > reset A-B, silence A-B, link A-B    the link breaks; it times out; a new one comes up
/// > request A 1 w1           client w1 wants a port, at A; the request is number 1 there
/// > register A w1, forget A w1    w1 is registered at A
/// > add A 2 D, remove A 2 D, transfer A 2 D, found A 2    operators' commands at A
/// > unbind A                 A closes the listeners that it was asked to close
/// > state A
/// > hide heartbeat heard     does not log these kinds of message; `writes` hides disk writes
/// ```
struct AgreementScript {
    var world: AgreementWorld
    private var hidden: Set<Substring> = []
    private var past: [Envelope] = []

    init(mutant: ClusterMutant? = nil) { self.world = AgreementWorld(mutant: mutant) }

    /// Returns the script with the actions that actually occurred.
    mutating func run(_ script: String) -> String {
        var lines: [String] = []
        for line in script.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.isEmpty || line.hasPrefix("#") {
                lines.append(String(line))
            } else if line.hasPrefix("> ") {
                lines.append(String(line))
                self.world.log = []
                self.perform(line.dropFirst(2).split(separator: " "))
                lines += self.world.log.filter { !self.isHidden($0) }.map { "  " + $0 }
            }
        }
        return lines.joined(separator: "\n")
    }

    private func isHidden(_ line: String) -> Bool {
        let words = line.split(separator: " ")
        return words.count > 1 && self.hidden.contains(words[1])
    }

    private mutating func perform(_ words: [Substring]) {
        let name = words.count > 1 ? String(words[1]) : ""
        switch words[0] {
        case "cluster":
            for name in words[1].map(String.init) { self.world.add(name, bootstrapPeers: (words.last ?? "").map(String.init)) }
            for name in self.world.names { self.world.start(name) }
            for name in self.world.names { self.world.advance(name, by: .seconds(1)) }
            self.world.log = []
        case "retention": self.world.retention = .milliseconds(Int(name) ?? 0)
        case "ports": self.world.ports = [20_000...(UInt16(name) ?? 20_000)]
        case "hide": self.hidden.formUnion(words.dropFirst())
        case "show": self.hidden.subtract(words.dropFirst())
        case "timeout": self.world.timeout(name)
        case "wait": self.world.advance(name, by: .milliseconds(Int(words[2]) ?? 0))
        case "sleep": self.world.sleep(name, for: .milliseconds(Int(words[2]) ?? 0))
        case "pass": self.pass(Int(name) ?? 0)
        case "store": for name in words[1] { self.world.store(String(name)) }
        case "settle": self.past += self.world.settle()
        case "elect":
            self.world.timeout(name)
            self.past += self.world.settle()
            self.world.log = []
        case "unbind": self.world.unbind(name)
        case "state": self.state(name)
        case "deliver", "drop", "late", "again": self.mail(words)
        default: self.disturb(words, name)
        }
    }

    private mutating func pass(_ milliseconds: Int) {
        for _ in 0..<milliseconds / 50 {
            for name in self.world.names { self.world.advance(name, by: .milliseconds(50)) }
            self.past += self.world.settle()
        }
    }

    private mutating func disturb(_ words: [Substring], _ name: ServerName) {
        let pair = name.split(separator: "-").map(String.init)
        switch words[0] {
        case "crash": self.world.crash(name)
        case "restart": self.world.start(name)
        case "wipe": self.world.wipe(name)
        case "reset": self.world.unlink(pair[0], pair[1], .broken)
        case "silence": self.world.unlink(pair[0], pair[1], .silent)
        case "link": self.world.link(pair[0], pair[1])
        default: self.ask(words, name)
        }
    }

    private mutating func ask(_ words: [Substring], _ name: ServerName) {
        let subject = words.last.map(String.init) ?? ""
        switch words[0] {
        case "register", "forget": self.world.register(subject, at: name, words[0] == "register")
        default:
            guard words.count > 2, let id = UInt64(words[2]) else {
                Issue.record("no such command: \(words.joined(separator: " "))")
                return
            }
            let event: ClusterEvent =
                switch words[0] {
                case "request": .request(id: id, AgreementWorld.port(for: subject))
                case "add": .administer(id: id, .addVoter(subject))
                case "remove": .administer(id: id, .removeVoter(subject))
                case "transfer": .administer(id: id, .transfer(subject))
                default: .administer(id: id, .bootstrap)
                }
            self.world.apply(event, to: name)
        }
    }

    // MARK: Messages

    /// Logged for a command that names a message that does not exist; such a script tests nothing.
    static let noEnvelope = "there is no such letter"

    private mutating func mail(_ words: [Substring]) {
        let way = words[1].split(separator: "→", omittingEmptySubsequences: false)
        let start = words.dropFirst(2)
        let matches = { (envelope: Envelope) in
            (way[0].isEmpty || way[0].contains(envelope.from)) && (way[1].isEmpty || way[1].contains(envelope.to))
                && envelope.message.inWords.split(separator: " ").starts(with: start)
        }
        if words[0] == "again" {
            guard let envelope = self.past.last(where: matches) else { return self.world.log.append(Self.noEnvelope) }
            return self.deliver(envelope)
        }
        let chosen = self.world.envelopes.filter(matches)
        if chosen.isEmpty { self.world.log.append(Self.noEnvelope) }
        self.world.envelopes.removeAll(where: matches)
        self.past += chosen
        if words[0] == "deliver" { for envelope in chosen { self.deliver(envelope) } }
    }

    /// A script that names an undeliverable message would test nothing.
    private mutating func deliver(_ envelope: Envelope) {
        guard self.world.canDeliver(envelope) else { return self.world.log.append(Self.noEnvelope) }
        self.world.deliver(envelope)
    }

    private mutating func state(_ name: ServerName) {
        guard let node = self.world.node(name) else { return self.world.log.append("\(name) is down") }
        let leadership = node.leadership
        let grants = node.assignments.state.grants.sorted { $0.key < $1.key }.map { port, grant in
            "\(port) \(grant.client) #\(grant.token.inWords)\(grant.isEnding ? " ending" : "")"
        }
        self.world.log.append(
            "\(name): \(leadership.role.rawValue) in term \(leadership.term), holds \(node.assignments.ballot.inWords), "
                + "settled \(node.assignments.settledBallot.inWords), voters \(leadership.voters.inWords)")
        if !grants.isEmpty { self.world.log.append("\(name): \(grants.joined(separator: ", "))") }
    }
}

extension AgreementWorld {
    static func port(for client: String) -> PortRequest {
        PortRequest(client: client, installation: WireID(high: 7, low: 7), exposure: "kubelet")
    }

    mutating func register(_ client: String, at name: ServerName, _ isThere: Bool) {
        let record = ClientRecord(
            installation: WireID(high: 7, low: 7), instance: WireID(high: 3, low: 3), address: "", since: 0,
            exposures: [ExposureRecord(name: "kubelet", port: .assigned, isHealthy: true)])
        self.apply(.set(RegistryKey(.client, client), isThere ? .client(record) : nil), to: name)
    }
}
