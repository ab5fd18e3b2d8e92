import Addresses
import AdminModel
import Enrolment
import Kubernetes
import PacketTrace
import TunnelWire

extension CallBack {
    private static let timeout: Duration = .seconds(3)
    private static let workersForOrdinaryNode: Int = 3

    /// Connects as the apiserver would. A worker can have only its own node address dialled, and only at this one port.
    /// - Parameter tag: by which the worker traces the connection; see `Probe`.
    init(dialling worker: String, tag: UInt32?, from shared: SharedState) async {
        self.init(server: shared.name, outcome: .untried)
        self.isNode = shared.routing.watcher?.withView { $0.nodes.objects.values.contains { $0.name == worker } } ?? false
        guard let table: NodeTable = shared.routing.nodes?.current else { return }
        guard shared.enrolment.worker(worker)?.place.nodeIP == nil else {
            let linked = table.workers.lazy.filter { name, _ in
                shared.enrolment.worker(name)?.place.nodeIP == nil && !shared.routing.packetCarriers(of: name).isEmpty
            }
            self.running = linked.prefix(Self.workersForOrdinaryNode).map { "\($0.value.ip)" }
            return
        }
        self.running = table.info.own.map(\.ip).filter { $0 != table.assignment?.address }.map(\.description)
        guard let address = table.workers[worker]?.ip else { return }
        var probe = Probe(.tcp, address: "\(address)", port: UInt16(Node.defaultKubeletPort))
        probe.tag = tag ?? probe.tag
        self.outcome =
            switch await ProbeSender(timeout: Self.timeout).send(probe).result {
            case .answered: .accepted
            case .refused: .refused
            case .failed, .untranslated, .untried: .silent
            }
    }
}
