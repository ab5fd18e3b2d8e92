import Addresses
import AdminClient
import AdminModel
import ArgumentParser
import ClusterRecords
import Daemon
import Enrolment
import Identity
import MachineSetup
import Provisioning
import Settings
import TunnelTransport

/// `gotunnelctl readdress`.
struct Readdress: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Change the address at which a controller or a worker is dialled.",
        discussion: """
            On a controller. The other controllers and the linked workers follow; it names the workers that would be lost, and \
            asks at a terminal:

              gotunnelctl readdress --advertise 203.0.113.21

            On a worker that knows no controller's present address. It keeps its name and token:

              gotunnelctl readdress --server 203.0.113.21
            On a controller, for a worker that the controllers dial:
              gotunnelctl readdress w1 --dial 198.51.100.8
            """)

    @Argument(help: "With --dial: the worker's name.", completion: .workers)
    var name: String?

    @Option(help: ArgumentHelp("On a controller: where that worker is now.", valueName: "host[:port]"))
    var dial: String?

    @OptionGroup(title: "Controller options") var addresses: AddressOptions

    @Option(help: ArgumentHelp("On a worker: a controller's address or wss:// URL; repeatable.", valueName: "host[:port]"))
    var server: [String] = []

    @Flag(help: "With --server or --dial: store the address even if nobody of this cluster answers there yet.")
    var force: Bool = false

    @OptionGroup var options: SetupOptions

    func run() async throws {
        if name != nil || dial != nil {
            try await readdressDialledWorker()
            return
        }
        guard server.isEmpty != addresses.isEmpty else {
            throw SetupError(.usage, "pass --advertise ADDRESS on a controller, or --server ADDRESS on a worker")
        }
        let existing: Installation = try await options.inspect(server.isEmpty ? .server : .client)
        guard let record = existing.record, let secret = existing.secret else {
            let keys: String = server.isEmpty ? "server.advertise and server.cluster.advertise" : "client.server_addrs"
            throw SetupError(
                .configuration,
                "this machine is not a \(existing.role.machine) that init or join has set up; edit \(keys) in its configuration")
        }
        let report = SetupReport(options)
        let plan: SetupPlan =
            server.isEmpty ? try await controller(existing, record, secret, report) : try await worker(existing, record, secret)
        let state: String = try await report.reach(
            .planned(SetupChange(plan)), over: existing, startCommand: existing.startCommand(), trying: .links
        ).state
        let scope: AddressScope? = try plan.record.controller.flatMap { AddressScope(try ControllerAddresses($0).advertise) }
        try report.finish([state, scope?.notice].compactMap(\.self))
    }

    private func readdressDialledWorker() async throws {
        guard let name, let dial, server.isEmpty, addresses.isEmpty else {
            throw SetupError(.usage, "for a worker that the controllers dial, run gotunnelctl readdress NAME --dial ADDRESS")
        }
        let socket: String =
            options.root == nil
            ? Connection.defaultSocket(preferring: .server) : try await options.inspect(.server).machine.adminSocket(of: .server)
        let request = ReaddressRequest(name: name, dial: dial, force: force, dryRun: options.report.dryRun)
        let result: ActionResult = try await AdminClient(socket: socket).readdress(request)
        if options.report.json { try Console.write(json: result) } else { report(result) }
    }

    private func controller(
        _ existing: Installation, _ record: SetupRecord, _ secret: String, _ report: SetupReport
    ) async throws -> SetupPlan {
        let given = ControllerAddresses.Options(
            advertise: addresses.advertise, peer: addresses.peerAddress, listen: addresses.listen)
        let moved = try ControllerAddresses(given.following(record.controller), earlier: record.controller)
        do {
            try ListenCheck.checkAddresses([("--listen", moved.listen)])
        } catch {
            throw SetupError(.unavailable, "\(error)")
        }
        try existing.expectFreePort(moved.listen)
        report.warn(about: moved)
        let plan: SetupPlan = try .controller(existing, record: record, addresses: moved, secret: secret)
        if plan.move == nil, let warning = await ControllerMove.warning(ofUnused: moved, on: existing.machine) {
            report.warn([warning])
        }
        return plan
    }

    private func worker(_ existing: Installation, _ earlier: SetupRecord, _ secret: String) async throws -> SetupPlan {
        guard existing.dialledListen == nil else {
            throw SetupError(
                .usage,
                "the controllers dial this worker; if it has moved, run gotunnelctl readdress \(earlier.name) --dial ADDRESS on one"
            )
        }
        // An interrupted replacement of the token is left for join to finish.
        var existing: Installation = existing
        existing.pendingJoin = nil
        var record: SetupRecord = earlier
        let servers: [HostPort] = try server.map { try ControllerAddresses.dialled($0, option: "--server") }
        record.addresses = servers.map(\.description)
        record.statedAddresses = record.addresses
        for address in servers where !force {
            do {
                try await existing.enrolmentClient().probe(
                    name: record.name, credential: Token(secret), address: address.peerAddress)
            } catch let error as EnrolmentError {
                throw SetupError(
                    .unavailable, "\(error.description.replacing(", or pass --proxy", with: "")); --force writes it anyway")
            }
        }
        return try SetupPlan.worker(
            existing, record: record, token: secret, websocketCA: record.websocketCAFromEnvironment(),
            explicit: ["client.server_addrs"])
    }
}
