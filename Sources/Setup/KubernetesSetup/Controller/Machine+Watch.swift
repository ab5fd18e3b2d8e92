import AdminClient
import AdminModel
import Provisioning
import Settings

extension Machine {
    /// Why its server does not know the Nodes yet; nil if it does.
    func watchObstacle() async -> String? {
        do {
            let routes = try await AdminClient(socket: self.adminSocket(of: .server)).routes()
            return routes.contains { $0.kind == .node } ? nil : "it has not read the Nodes; check its log and server.kubernetes"
        } catch {
            return "\(error)"
        }
    }
}
