import AdminClient
import AdminModel
import ArgumentParser
import Identity
import KubernetesSetup
import MachineSetup
import Provisioning

/// `gotunnelctl init`.
struct Init: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Set up the first controller.",
        discussion: """
            Writes the configuration and the cluster secret, starts gotunnel-server, waits until it works, and prints the \
            command for further controllers. It is safe to repeat, and keeps your edits.

              gotunnelctl init --advertise 203.0.113.11
              gotunnelctl init --kubernetes --node-network --advertise 203.0.113.11
            """)

    /// With the first one, the usual three controllers.
    private static let furtherControllers = 2

    @OptionGroup var addresses: AddressOptions

    @Flag(
        help:
            "Connect this machine's Kubernetes cluster to the tunnel. Shows each change and asks first, on kubeadm also for the mode."
    )
    var kubernetes = false

    @Option(
        help: ArgumentHelp(
            "An administrator's kubeconfig, unless it is kubeadm's, k3s's or RKE2's. Implies --kubernetes and --node-network.",
            valueName: "file"), completion: .file())
    var kubeconfig: String?

    @OptionGroup(title: "Kubernetes options") var networks: NetworkOptions

    @Option(help: ArgumentHelp("This controller's name; by default the host name.", valueName: "name"))
    var name: String?

    @OptionGroup(title: "Engine options") var engine: EngineOptions
    @OptionGroup var options: SetupOptions

    func run() async throws {
        let existing = try await options.inspect(.server)
        let etcd = try engine.etcd(over: existing)
        if etcd != nil { Console.remark(EngineOptions.etcdWarning) }
        let kubernetes = kubernetes || kubeconfig != nil
        var request = try networks.request()
        if let option = request.optionNeedingKubernetes, !kubernetes, !existing.hasKubernetes {
            throw SetupError(.usage, "\(option) needs --kubernetes")
        }
        if kubernetes, let file = kubeconfig ?? ClusterAccess.usualKubeconfig(for: existing) {
            request.apiserver = try await ClusterAccess.apiserver(of: file, for: existing)
        }
        if existing.hasKubernetes, existing.isRunning {
            try await ClusterAccess.waitOutRestart(
                on: existing.machine, apiserver: request.apiserver ?? existing.record?.apiserver
            ) {
                Console.remark("Waiting up to two minutes for the apiserver, which may be restarting: \($0)")
            }
        }
        let addresses = try self.addresses.addresses(for: existing)
        let name: String = try existing.name(requested: self.name)
        let isModeOpen: Bool =
            try kubernetes && request.leavesModeOpen(on: existing) && ControllerSteps.awaitsMode(existing.machine)
        let asksForMode: Bool = isModeOpen && options.consent.canAsk && !options.report.dryRun
        if asksForMode { request.nodeNetwork = try ModeQuestion.wantsNodeNetwork() }
        let mode = try await request.resolve(for: existing)
        let plan = try SetupPlan.initialise(
            existing, name: name, addresses: addresses, kubernetes: kubernetes, newSecret: Token.newText(), etcd: etcd, mode: mode
        )
        let startCommand = try existing.startCommand()
        let extra: ExtraSteps = try await KubernetesSteps.setUp(
            plan.record, over: existing, by: .initialise(recommendsMode: isModeOpen && !asksForMode))
        let report = SetupReport(options, putsResultFirst: true)
        defer { report.showHeldSteps() }
        let state = try await report.reach(.planned(SetupChange(plan, with: extra)), over: existing, startCommand: startCommand)
            .state
        var awaitsControllers = false
        var controllers = "To add a controller:\n\n  \(existing.command("invite --controller"))"
        if report.summary.running == true, let invitation = try await inviteControllers(existing) {
            let command = Invite.joinCommand(invitation)
            report.summary.invitation = invitation.string
            report.summary.command = command
            let hasExisted: Bool = invitation.existed ?? false
            if !hasExisted { report.summary.changed = true }
            awaitsControllers = !hasExisted
            let period: String = hasExisted ? "before \(invitation.invitation.expires)" : "within an hour"
            controllers = "To add up to two controllers \(period), run this on each. Keep it secret.\n\n  \(command)"
        }
        _ = await report.describe(NodeNetworkSteps(existing), awaitsControllers: awaitsControllers)
        if report.summary.running == true { report.summary.advice = try await status(of: existing)?.engineWarning }
        if !self.addresses.isEmpty { report.warn(about: addresses) }
        let scope: [String] = [AddressScope(addresses.advertise)?.notice].compactMap(\.self)
        try report.finish([state] + scope + [controllers, "To add a worker:\n\n  \(existing.command("invite NAME"))"])
    }

    private func status(of existing: Installation) async throws -> ServerStatus? {
        let status = try await AdminClient(socket: existing.machine.adminSocket(of: .server)).status()
        return if case .server(let server) = status { server } else { nil }
    }

    /// The same one on every run; nil once it has expired, or the cluster has grown.
    private func inviteControllers(_ existing: Installation) async throws -> InviteResult? {
        let admin = AdminClient(socket: existing.machine.adminSocket(of: .server))
        guard try await status(of: existing)?.members.count == 1 else { return nil }
        var request = InviteRequest(name: nil, controller: true, uses: Self.furtherControllers)
        request.initial = true
        do { return try await admin.invite(request) } catch let error as AdminClientError where error.status == 404 { return nil }
    }
}

extension Token {
    static func newText() -> String {
        var random = SystemRandomNumberGenerator()
        return generate(using: &random).reveal()
    }
}
