import Yams

/// The apiserver's `EgressSelectorConfiguration`, classified by what gotunnel may do with it.
enum EgressSelector: Equatable {
    /// The file sends the selection `cluster` to gotunnel and does nothing else, or has yet to be written.
    case own
    /// The file is the operator's, and sends `cluster` to gotunnel.
    case shared
    /// The file is the operator's, and does not use gotunnel.
    case foreign

    static let path = "/etc/kubernetes/egress-selector.yaml"
    static let socketDirectory = "/run/gotunnel-egress"
    static let socket = "\(socketDirectory)/egress.sock"

    /// The same as `cluster/kubernetes/egress-selector.yaml`.
    static let contents = """
        # On every controller as \(path).
        # Only "cluster" is listed, so the apiserver still dials etcd and webhooks with a URL itself.
        apiVersion: apiserver.k8s.io/v1beta1
        kind: EgressSelectorConfiguration
        egressSelections:
          - name: cluster
            connection:
              proxyProtocol: HTTPConnect
              transport:
                uds:
                  udsName: \(socket)

        """

    /// - Parameter text: nil if there is no file at `path`.
    init(path: String, text: String?) {
        guard let text else {
            self = path == Self.path ? .own : .foreign
            return
        }
        let selections = (try? Yams.compose(yaml: text))?["egressSelections"]?.array() ?? []
        let connection = selections.first { $0["name"]?.string == "cluster" }?["connection"]
        if connection?["proxyProtocol"]?.string != "HTTPConnect"
            || connection?["transport"]?["uds"]?["udsName"]?.string != Self.socket
        {
            self = .foreign
        } else {
            self = path == Self.path && selections.count == 1 ? .own : .shared
        }
    }
}
