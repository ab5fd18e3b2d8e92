import Provisioning
import Settings

/// Something in other software that a Node in a distant network breaks. `init` and `join` say it beforehand, and `doctor` repeats it
/// for as long as it holds.
package struct Hazard: Equatable, Sendable {
    package let subject: String
    /// The message continues the subject, as a sentence without its period.
    package let message: String
    /// The remedy is imperative, and ends with the command that prevents the harm.
    package let remedy: String
    /// The arguments of the kubectl commands that prevent it, if `init` can offer them.
    var commands: [[String]] = []
    /// The ports without which the CNI does not work. `init` admits them.
    var overlayPorts: [Int] = []

    package var warning: String { "\(self.subject) \(self.message). To prevent that, \(self.remedy)" }
}

extension Hazard {
    /// - Parameter change: what the commands do, as an imperative clause.
    init(subject: String, message: String, change: String, commands: [[String]]) {
        func quoted(_ word: String) -> String { word.wholeMatch(of: /[\w\/.,:=-]+/) == nil ? "'\(word)'" : word }
        let lines: [String] = commands.map { "kubectl " + $0.map(quoted).joined(separator: " ") }
        self.init(
            subject: subject, message: message, remedy: "\(change): run \(lines.joined(separator: " && "))", commands: commands)
    }

    /// Nil if the operator has to act.
    func offer(by kubectl: Kubectl) -> Step? {
        guard !self.commands.isEmpty else { return nil }
        let change = Step.task("keep \(self.subject) off the workers") {
            for arguments in self.commands { try await kubectl.run(arguments) }
            return .done
        }
        let details: String = "\(self.warning)\nIf Helm or another tool manages it, make the change there too."
        return .suggestion(
            .offer(
                change, question: "Make that change?", details: details,
                otherwise: "declined; gotunnelctl doctor repeats the command"))
    }
}

/// Ports between Nodes that the node network's filter refuses unless `allow_ports` has them.
struct NeededPorts: Equatable, Sendable {
    let subject: String
    let transport: String
    let ports: [Int]
    let isOverlay: Bool

    init(udp port: Int, for subject: String) { self.init(subject: subject, transport: "UDP", ports: [port]) }

    init(subject: String, transport: String, ports: [Int], isOverlay: Bool = true) {
        self.isOverlay = isOverlay
        self.subject = subject
        self.transport = transport
        self.ports = ports
    }

    /// Nil if all are admitted.
    func hazard(admitted: [PortRange]) -> Hazard? {
        let refused: [Int] = admitted.lacking(self.ports)
        let missing: [String] = refused.map(\.description)
        guard !missing.isEmpty else { return nil }
        return Hazard(
            subject: self.subject,
            message: "uses \(self.transport) port \(missing.joined(separator: " and ")), which the node network refuses",
            remedy: "run gotunnelctl settings edit and add kubernetes: {allow_ports: [\(missing.joined(separator: ", "))]}",
            overlayPorts: self.isOverlay ? refused : [])
    }
}
