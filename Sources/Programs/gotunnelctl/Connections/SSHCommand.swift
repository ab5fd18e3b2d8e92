import AdminClient
import AdminModel
import ArgumentParser
import Foundation
import Provisioning
import Settings
import Support

/// `gotunnelctl ssh`.
struct SSH: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ssh", abstract: "Log in to a worker with your own ssh and keys.",
        usage: """
            gotunnelctl ssh [--exposure <name>] [--socket <path>]
                            [<ssh options>] [<user>@]<worker> [<arguments> ...]
            """,
        discussion: """
            The worker needs gotunnelctl expose 22. Under sudo, ssh still runs as you. Without permission for the admin \
            socket, the command runs sudo itself. The exit code is that of ssh.
              gotunnelctl ssh w1
              gotunnelctl ssh admin@w1 -t sudo gotunnelctl status
              rsync -e 'gotunnelctl ssh' FILE admin@w1:
            """)

    @Option(help: ArgumentHelp("The worker's exposure that leads to its SSH server.", valueName: "name"))
    var exposure: String = "ssh"

    @OptionGroup var connection: Connection

    @Option(name: .customLong(SSHArguments.option), help: .private)
    var leadingOptions: [String] = []

    @Argument(help: "The worker's name, optionally after USER@.", completion: .workers)
    var worker: String

    @Argument(parsing: .captureForPassthrough, help: "Options of ssh, and a command.")
    var arguments: [String] = []

    /// The exit code of ssh when it cannot connect.
    private static let connectionFailure: Int32 = 255

    func run() throws {
        if ["-h", "--help"].contains(worker) { throw CleanExit.helpRequest(self) }
        guard !worker.hasPrefix("-"), let name = worker.split(separator: "@").last.flatMap({ Names.processName(String($0)) })
        else {
            throw Failure(
                "\"\(PrintableText.clean(worker, limit: 80))\" is not [USER@]WORKER; see gotunnelctl ssh --help", exitCode: 64)
        }
        let admin: AdminClient = connection.client
        let environment: [String: String] = ProcessInfo.processInfo.environment
        if let user = SudoUser(environment: environment) {
            let socket: CInt = try admin.connect(ConnectionRequest(worker: name, exposure: exposure, uid: user.id))
            throw ExitCode(try runSSH(over: socket, environment: user.become(environment: environment)))
        }
        let proxy: [String] = [OwnExecutable.path, "connect", name, try Endpoint.name(exposure), "--socket", admin.socket]
        var words: [String] = command(proxy: proxy)
        do {
            try admin.checkSocket()
            if isatty(STDERR_FILENO) == 1 { try checkExposure(of: name, admin) }
        } catch let error as AdminClientError where error.exitCode == 77 && geteuid() != 0 && access("/usr/bin/sudo", X_OK) == 0 {
            Console.remark("gotunnelctl: \(error). Trying sudo.")
            // Not only the ProxyCommand: there, sudo would compete with ssh for the terminal.
            words = ["/usr/bin/sudo", OwnExecutable.path] + CommandLine.arguments.dropFirst()
        }
        Spawn.unblockSignals()
        _ = Spawn.withVectors(words, environment) { arguments, _ in execvp(words[0], arguments) }
        throw Self.cannotRun(errno)
    }

    /// ssh would follow its ProxyCommand's advice with two errors of its own, which a person reads first.
    private func checkExposure(of worker: String, _ admin: AdminClient) throws {
        // With these options ssh prints its configuration, or talks to its control socket.
        guard !(leadingOptions + arguments).contains(where: { $0 == "-G" || $0.hasPrefix("-O") }) else { return }
        let name: String = try Endpoint.name(exposure)
        let rows: [ExposureRow] = admin.lookUp("exposures", filter: "client=\(worker)", as: [ExposureRow].self) ?? []
        guard !rows.contains(where: { $0.name == name && $0.healthy }) else { return }
        // The list only spares the usual login a second connection. The server knows the reason.
        do { close(try admin.connect(ConnectionRequest(worker: worker, exposure: name, uid: getuid()))) } catch {
            throw Failure("\(error)", exitCode: Self.connectionFailure)
        }
    }

    private func command(proxy: [String], options: [String] = []) -> [String] {
        let line: String = proxy.map(\.shellWord).joined(separator: " ").replacing("%", with: "%%")
        return ["ssh", "-o", "ProxyCommand=\(line)"] + options + leadingOptions + [worker] + arguments
    }

    /// ssh closes the file descriptors that it inherits, so its ProxyCommand fetches the connection from this process. That way
    /// ssh gets this one connection, and no access to the admin socket.
    private func runSSH(over socket: CInt, environment: [String: String]) throws -> Int32 {
        let path: String = "/tmp/gotunnel-ssh-\(UUID())"
        let listener: CInt = UnixSocket.make()
        let mask: mode_t = umask(0o077)
        guard fcntl(listener, F_SETFL, 0) == 0, UnixSocket.withAddress(path, { bind(listener, $0, $1) }) == 0,
            listen(listener, 1) == 0
        else { throw Failure("cannot listen at \(path): \(UnixSocket.text(errno))", exitCode: 69) }
        umask(mask)
        defer { unlink(path) }
        Thread.detachNewThread {
            let proxy: CInt = accept(listener, nil, nil)
            unlink(path)
            _ = DescriptorPassing.send([0], with: socket, over: proxy)
            for descriptor in [socket, proxy, listener] { close(descriptor) }
        }
        let words: [String] = command(
            proxy: [OwnExecutable.path, "receive-connection", path], options: ["-o", "ProxyUseFdpass=yes"])
        do { return try Spawn.runInForeground(words, environment: environment) } catch { throw Self.cannotRun(error.code) }
    }

    private static func cannotRun(_ code: CInt) -> Failure {
        Failure("cannot run ssh: \(UnixSocket.text(code)); install the OpenSSH client", exitCode: 69)
    }
}

/// The ProxyCommand of `gotunnelctl ssh` under sudo.
struct ReceiveConnection: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Pass a connection on to ssh.", shouldDisplay: false)

    @Argument var path: String

    func run() throws {
        let parent: CInt = UnixSocket.make()
        guard fcntl(parent, F_SETFL, 0) == 0, UnixSocket.withAddress(path, { connect(parent, $0, $1) }) == 0,
            let socket = DescriptorPassing.receive(from: parent)?.descriptor,
            DescriptorPassing.send([0], with: socket, over: STDOUT_FILENO)
        else { throw Failure("cannot pass the connection to ssh: \(UnixSocket.text(errno))", exitCode: 69) }
    }
}
