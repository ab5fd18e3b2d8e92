import Foundation
import Identity

/// The Kubernetes cluster that stand-in apiservers show to the servers: control plane Nodes, and the Service `default/kubernetes`
/// with them as its endpoints. It never changes.
package struct StandInCluster: Codable, Sendable {
    package struct Controller: Codable, Sendable {
        let name: String
        let address: String

        package init(name: String, address: String) {
            self.name = name
            self.address = address
        }
    }

    /// What a server lists and watches, by its path.
    enum Resource: String, Sendable {
        case nodes = "/api/v1/nodes"
        case services = "/api/v1/services"
        case endpointSlices = "/apis/discovery.k8s.io/v1/endpointslices"
        case configMaps = "/api/v1/namespaces/kube-public/configmaps"
    }

    package static let port: Int = 6_443
    package static let serviceAddress: String = "\(Self.clusterIP):443"
    private static let clusterIP: String = "10.96.0.1"

    private let controllers: [Controller]
    private let authorityPEM: String
    /// All apiservers share these, because a server verifies the certificate of its own and of its peers'.
    let certificatePEM: String
    let keyPEM: String

    package init(controllers: [Controller]) throws {
        let now = Date()
        let authority: CertificateAuthority = try .create(cluster: "chaos", at: now)
        let names: [String] = ["kubernetes", "127.0.0.1"] + controllers.map(\.address)
        let issued: IssuedCertificate = try authority.issue(role: .server, name: "apiserver", hostNames: names, at: now)
        self.controllers = controllers
        self.authorityPEM = authority.certificatePEM
        self.certificatePEM = issued.certificatePEM
        self.keyPEM = issued.keyPEM
    }

    /// For the apiserver on the reader's own host, which accepts any token.
    package var kubeconfig: String {
        """
        clusters:
          - name: chaos
            cluster:
              server: https://127.0.0.1:\(Self.port)
              certificate-authority-data: \(Data(self.authorityPEM.utf8).base64EncodedString())
        users: [{name: chaos, user: {token: chaos}}]
        contexts: [{name: chaos, context: {cluster: chaos, user: chaos}}]
        current-context: chaos

        """
    }

    /// The whole list, as JSON.
    func list(_ resource: Resource) -> String {
        let items: [String] =
            switch resource {
            case .nodes: self.controllers.map(Self.node)
            case .services: [Self.service]
            case .endpointSlices: [self.endpointSlice]
            case .configMaps: []
            }
        return #"{"metadata": {"resourceVersion": "1"}, "items": [\#(items.joined(separator: ", "))]}"#
    }

    private static func node(_ controller: Controller) -> String {
        """
        {"metadata": {"name": "\(controller.name)", "labels": {"node-role.kubernetes.io/control-plane": ""}},
         "status": {"addresses": [{"type": "InternalIP", "address": "\(controller.address)"}]}}
        """
    }

    private static let service: String = """
        {"metadata": {"name": "kubernetes", "namespace": "default"},
         "spec": {"clusterIPs": ["\(Self.clusterIP)"], "ports": [{"name": "https", "port": 443}]}}
        """

    private var endpointSlice: String {
        let endpoints: [String] = self.controllers.map { #"{"addresses": ["\#($0.address)"]}"# }
        return """
            {"metadata": {"name": "kubernetes", "namespace": "default", "labels": {"kubernetes.io/service-name": "kubernetes"}},
             "ports": [{"name": "https", "port": \(Self.port)}], "endpoints": [\(endpoints.joined(separator: ", "))]}
            """
    }
}
