import AdminClient
import Provisioning
import Settings

extension Machine {
    /// Why its server does not know the Nodes yet; nil if it does.
    func watchObstacle() async -> String? {
        do {
            // Not its routes: a new cluster may have no Node yet.
            let metrics = try await AdminClient(socket: self.adminSocket(of: .server)).raw("/metrics")
            return String(decoding: metrics, as: UTF8.self).contains("\ngotunnel_kubernetes_view_synced 1")
                ? nil : "it has not read the Nodes; check its log and server.kubernetes"
        } catch {
            return "\(error)"
        }
    }
}
