/// A command to run on the host of a cluster member.
struct HostCommand: Sendable, Equatable {
    var member: RunningMember
    var words: [String]

    init(_ member: RunningMember, _ words: [String]) {
        self.member = member
        self.words = words
    }

    /// The command line to run locally: through sudo and ssh as needed.
    ///
    /// - Parameter sockets: the directory of ssh control sockets; nil opens a connection per command.
    func onThisMachine(sockets: String?) -> [String] {
        let whole = (self.member.needsSudo ? ["sudo", "-n", "--"] : []) + self.words
        guard let ssh = self.member.ssh else { return whole }
        // Never prompt, and time out on silence: the fault itself may be its cause.
        var options = [
            "BatchMode=yes", "ConnectTimeout=5", "ServerAliveInterval=2", "ServerAliveCountMax=3", "LogLevel=ERROR",
        ]
        if let sockets { options += ["ControlMaster=auto", "ControlPath=\(sockets)/%C", "ControlPersist=60"] }
        return ["ssh", "-T"] + options.flatMap { ["-o", $0] } + ["--", ssh, ShellWords.joined(whole)]
    }

    var text: String { "\(self.member.place): \(ShellWords.joined(self.words))" }
}
