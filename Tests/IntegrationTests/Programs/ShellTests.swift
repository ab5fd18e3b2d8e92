import Foundation
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration {
    /// ssh, and git over it, to a worker's sshd through an exposure.
    @Suite struct ShellTests {
        @Test func aSessionAndAClone() async throws {
            try await TemporaryFolder.with { folder in
                let shell = try await SecureShell.start(in: folder)
                try await shell.program.use { _ in
                    try await TunnelPair.with(TunnelSetup(exposures: ["ssh": shell.port])) { pair in
                        let port = try pair.exposure("ssh")
                        try await Self.session(shell, port)
                        try await Self.clone(shell, port, folder)
                    }
                }
            }
        }

        private static func session(_ shell: SecureShell, _ port: Int) async throws {
            let ssh = try Programs.installed("ssh")
            let host = "127.0.0.1"
            let said = try await Command.output(
                of: [ssh] + shell.options(port) + [host, "echo through the tunnel; echo aside >&2"])
            #expect(said == "through the tunnel\n")
            let failed = try await Command.result(of: [ssh] + shell.options(port) + [host, "exit 7"])
            #expect(failed.end == .exit(7), "expected the exit code of the far end: \(failed)")
            // Bulk data in both directions: the input comes back with its checksum.
            let input = try shell.folder.write("input", String(repeating: "0123456789abcde\n", count: 256 << 10))
            let wanted = try await Command.output(of: [Programs.installed("sha256sum"), input]).prefix(64)
            let echoed = try await Command.result(
                of: [ssh] + shell.options(port) + [host, "tee /dev/stderr | sha256sum"], inputFile: input, within: .seconds(60))
            #expect(echoed.end == .exit(0) && echoed.output.prefix(64) == wanted)
            #expect(echoed.errors.utf8.count == 4 << 20, "expected all of it to come back")
            let table = try await Command.output(of: [ssh] + shell.options(port) + ["-tt", host, "stty size; tty"])
            #expect(table.contains("/dev/pts/"), "expected a terminal: \(table)")
        }

        private static func clone(_ shell: SecureShell, _ port: Int, _ folder: TemporaryFolder) async throws {
            let git = try Programs.installed("git")
            let (source, copy) = (folder["source"], folder["copy"])
            let quiet = ["GIT_CONFIG_NOSYSTEM": "1", "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_TERMINAL_PROMPT": "0"]
            try await Command.output(of: [git, "init", "--quiet", "--initial-branch=main", source], environment: quiet)
            for number in 0..<30 {
                var bytes = TestBytes(seed: UInt64(number + 1))
                try Data(bytes.next(200_000)).write(to: URL(filePath: "\(source)/file-\(number)"))
            }
            try await Command.output(of: [git, "-C", source, "add", "."], environment: quiet)
            let author = ["-c", "user.name=Test", "-c", "user.email=test@example.org"]
            try await Command.output(
                of: [git, "-C", source] + author + ["commit", "--quiet", "-m", "Thirty files"], environment: quiet)
            let command = ([try Programs.installed("ssh")] + shell.options(port)).joined(separator: " ")
            let over = quiet.merging(["GIT_SSH_COMMAND": command]) { $1 }
            try await Command.output(
                of: [git, "clone", "--quiet", "ssh://127.0.0.1\(source)", copy], environment: over, within: .seconds(60))
            let checked = try await Command.result(of: [git, "-C", copy, "fsck", "--full", "--strict"], environment: quiet)
            #expect(checked.end == .exit(0), "\(checked)")
            let heads = try await [source, copy].asyncMap {
                try await Command.output(of: [git, "-C", $0, "rev-parse", "HEAD"], environment: quiet)
            }
            #expect(heads[0] == heads[1])
            // The other direction: a push.
            try Data("pushed\n".utf8).write(to: URL(filePath: "\(copy)/new"))
            try await Command.output(of: [git, "-C", copy, "add", "."], environment: quiet)
            try await Command.output(
                of: [git, "-C", copy] + author + ["commit", "--quiet", "-m", "One more"], environment: quiet)
            try await Command.output(
                of: [git, "-C", copy, "push", "--quiet", "origin", "HEAD:refs/heads/pushed"], environment: over)
            let pushed = try await Command.output(of: [git, "-C", source, "show", "pushed:new"], environment: quiet)
            #expect(pushed == "pushed\n")
        }
    }
}

extension Sequence {
    fileprivate func asyncMap<Result>(_ transform: (Element) async throws -> Result) async throws -> [Result] {
        var results: [Result] = []
        for element in self { results.append(try await transform(element)) }
        return results
    }
}

/// An sshd on a high port with keys of its own, for the user that runs the tests.
struct SecureShell {
    let program: ChildProcess
    let port: Int
    let folder: TemporaryFolder

    /// The options that `ssh` needs to authenticate and to verify the host.
    func options(_ port: Int) -> [String] {
        let settings = [
            "IdentityFile=\(self.folder["user_key"])", "IdentitiesOnly=yes", "UserKnownHostsFile=\(self.folder["known_hosts"])",
            "GlobalKnownHostsFile=/dev/null", "StrictHostKeyChecking=yes", "HostKeyAlias=worker", "BatchMode=yes",
            "LogLevel=ERROR",
            "ConnectTimeout=10",
        ]
        return ["-F", "/dev/null", "-p", "\(port)"] + settings.flatMap { ["-o", $0] }
    }

    static func start(in folder: TemporaryFolder) async throws -> SecureShell {
        let sshd = try Programs.installed("sshd")
        let keygen = try Programs.installed("ssh-keygen")
        for name in ["host_key", "user_key"] {
            try await Command.output(of: [keygen, "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", folder[name]])
        }
        try folder.write("authorized_keys", folder.read("user_key.pub"))
        try folder.write("known_hosts", "worker \(folder.read("host_key.pub"))")
        // sshd uses privilege separation only as root, and then requires this directory.
        if getuid() == 0, mkdir("/run/sshd", 0o755) != 0, errno != EEXIST { throw TestError("expected to make /run/sshd") }
        let port = try Ports.free()
        try folder.write(
            "sshd_config",
            """
            ListenAddress 127.0.0.1:\(port)
            HostKey \(folder["host_key"])
            PidFile none
            AuthorizedKeysFile \(folder["authorized_keys"])
            StrictModes no
            PasswordAuthentication no
            KbdInteractiveAuthentication no
            PubkeyAuthentication yes
            PermitRootLogin prohibit-password
            UsePAM no
            PrintMotd no

            """)
        let program = try ChildProcess.start([sshd, "-D", "-e", "-f", folder["sshd_config"]], name: "sshd", in: folder)
        do {
            try await eventually("sshd to listen on \(port)") {
                if let end = program.end { throw TestError("sshd has ended: \(end)\n\(program.tail)") }
                return Ports.isListening(port) ? true : nil
            }
        } catch {
            await program.stop()
            throw error
        }
        return SecureShell(program: program, port: port, folder: folder)
    }
}
