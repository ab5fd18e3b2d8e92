import AdminClient
import AdminModel
import ArgumentParser
import Dispatch
import Foundation
import NIOCore
import Support
import TunnelTransport

/// `gotunnelctl connect`.
struct Connect: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Join standard input and output to an exposure of a worker.",
        usage: """
            gotunnelctl connect <worker> <exposure> [--listen <port>]
                                [--socket <path>]
            """,
        discussion: """
            It works on any controller, needs no mapped port, and is logged with your user ID. It exits 69 if the connection \
            fails or is reset, and 77 if policy forbids it.

              ssh -o ProxyCommand='gotunnelctl connect %h ssh' w1
            """)

    @Argument(help: "The worker's name.", completion: .workers)
    var worker: String

    @Argument(help: "The name of one of its exposures.", completion: .exposures)
    var exposure: String

    @Option(
        help: ArgumentHelp("Serve it on this port of 127.0.0.1, to all local users, until interrupted.", valueName: "port"),
        transform: OptionValue.loopbackPort)
    var listen: UInt16?

    @OptionGroup var connection: Connection

    /// Each takes two threads and four file descriptors.
    private static let connectionLimit = 200

    func run() throws {
        // A closed output is a failure like any other, which resets the stream.
        signal(SIGPIPE, SIG_IGN)
        let user = ProcessInfo.processInfo.environment["SUDO_UID"].flatMap { UInt32($0) } ?? getuid()
        let admin = connection.client
        let request = ConnectionRequest(worker: worker, exposure: exposure, uid: user)
        if let listen {
            try serve(on: listen, admin, request)
            return
        }
        let socket = try admin.connect(request)
        let isComplete = SocketBridge(socket: socket, input: STDIN_FILENO, output: STDOUT_FILENO)?.run {
            // Standard input may be the same socket, which a close would leave open.
            shutdown(STDOUT_FILENO, CInt(SHUT_WR))
            close(STDOUT_FILENO)
            return isatty(STDIN_FILENO) != 1
        }
        guard isComplete != true else { return }
        SocketBridge.reset(socket)
        throw Failure("the connection to \(PrintableText.clean("\(exposure) of \(worker)")) was reset", exitCode: 69)
    }

    private func serve(on port: UInt16, _ admin: AdminClient, _ request: ConnectionRequest) throws {
        let (listener, boundPort) = try Self.listen(on: port)
        // Fail here, and not at the first connection, if the exposure cannot be reached.
        close(try admin.connect(request))
        Console.write(
            "127.0.0.1:\(boundPort) leads to \(PrintableText.clean("\(exposure) of \(worker)")). Press Ctrl-C to stop.\n")
        let slots = DispatchSemaphore(value: Self.connectionLimit)
        while true {
            slots.wait()
            let local = accept(listener, nil, nil)
            Thread.detachNewThread {
                // Without file descriptors, accept fails until a connection has ended.
                if local < 0 { usleep(1_000_000) } else { Self.carry(local, admin, request) }
                slots.signal()
            }
        }
    }

    private static func carry(_ local: CInt, _ admin: AdminClient, _ request: ConnectionRequest) {
        do {
            let remote = try admin.connect(request)
            _ = fcntl(local, F_SETFL, O_NONBLOCK)
            let isComplete = SocketBridge(socket: remote, input: local, output: local)?.run {
                shutdown(local, CInt(SHUT_WR))
                return true
            }
            for socket in [local, remote] { if isComplete == true { close(socket) } else { SocketBridge.reset(socket) } }
        } catch {
            Console.remark("gotunnelctl: \(error)")
            SocketBridge.reset(local)
        }
    }

    private static func listen(on port: UInt16) throws -> (socket: CInt, port: UInt16) {
        let listener = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
        var on: CInt = 1
        for (level, option) in [(SOL_SOCKET, SO_REUSEADDR), (CInt(IPPROTO_TCP), TCP_NODELAY)] {
            setsockopt(listener, level, option, &on, socklen_t(MemoryLayout<CInt>.size))
        }
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: Int(port))
        guard address.withSockAddr({ bind(listener, $0, socklen_t($1)) }) == 0, Glibc.listen(listener, 128) == 0 else {
            throw Failure("cannot listen on 127.0.0.1:\(port): \(UnixSocket.text(errno)); choose another port", exitCode: 69)
        }
        return (listener, UInt16(ListeningSocket.address(of: listener)?.port ?? Int(port)))
    }
}
