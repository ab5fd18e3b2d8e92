import Kubernetes

/// k3s writes `node-external-ip` into annotations of the Node, which stay in effect after that option has gone.
package enum K3sAnnotations {
    /// The command that deletes them.
    /// - Parameter withExternalIP: false deletes only those by which flannel announces the address.
    package static func removal(from node: String, withExternalIP: Bool) -> String {
        let flannels: [String] = [Node.flannelAnnotation, Node.flannelIPv6Annotation].map { "\($0)-overwrite" }
        let keys: [String] = (withExternalIP ? ["k3s.io/external-ip"] : []) + flannels
        return "kubectl annotate node \(node) \(keys.map { "\($0)-" }.joined(separator: " "))"
    }
}
