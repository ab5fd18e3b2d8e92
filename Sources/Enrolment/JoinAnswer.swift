import Settings

/// What a machine learns when it joins. It travels as JSON; a reader ignores unknown keys. Addresses are `host:port` or `wss://` URLs.
package struct JoinAnswer: Codable, Equatable, Sendable {
    /// What only a controller gets.
    package struct Controller: Codable, Equatable, Sendable {
        package var clusterSecret: String
        /// Where the existing servers are dialled by their peers.
        package var peers: [String]
        /// The contents of the answering server's `server.kubernetes.kubeconfig`.
        package var kubeconfig: String?
        /// The keys that the answering server has configured, and that the operator should repeat on the new one.
        package var settingsToCopy: [String]
        /// Present if the cluster runs on etcd.
        package var etcd: EtcdProfile?
        /// The answering server's `server.kubernetes.cluster_cidrs`.
        package var clusterCIDRs: [String]?

        package init(clusterSecret: String, peers: [String], kubeconfig: String?, settingsToCopy: [String]) {
            self.clusterSecret = clusterSecret
            self.peers = peers
            self.kubeconfig = kubeconfig
            self.settingsToCopy = settingsToCopy
        }
    }

    /// The name of the server that answered.
    package var server: String
    /// Where clients dial the servers.
    package var addresses: [String]
    /// The servers have `server.kubernetes`.
    package var isKubernetes: Bool
    /// The server URL of cluster-info: what `kubeadm join` dials. Nil while it is unknown.
    package var apiserver: String?
    package var controller: Controller?

    package init(server: String, addresses: [String], isKubernetes: Bool, apiserver: String?, controller: Controller?) {
        self.server = server
        self.addresses = addresses
        self.isKubernetes = isKubernetes
        self.apiserver = apiserver
        self.controller = controller
    }
}
