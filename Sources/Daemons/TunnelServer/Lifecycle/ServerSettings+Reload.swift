import Logging
import Settings

extension ServerSettings {
    /// These settings, with the values of `running` where a change needs a restart.
    func keeping(_ running: ServerSettings) -> ServerSettings {
        var merged = self
        merged.name = running.name
        merged.address = running.address
        merged.stateDirectory = running.stateDirectory
        merged.log.format = running.log.format
        merged.tls = running.tls
        merged.tlsProvider = running.tlsProvider
        // While a change of CA waits for a restart, new denials apply at once and none is lifted.
        if let rules = self.tls?.rules, let old = running.tls?.rules {
            merged.tls?.rules = self.authenticates(like: running) ? rules : old.addingDenials(of: rules)
        }
        merged.congestionControl = running.congestionControl
        if !self.authenticates(like: running) {
            merged.tokens = running.tokens
            merged.allowWeakToken = running.allowWeakToken
        }
        merged.cluster = running.cluster
        if let cluster = self.cluster {
            merged.cluster?.peers = cluster.peers
            merged.cluster?.secrets = cluster.secrets
            merged.cluster?.engine = cluster.engine
            merged.cluster?.etcd = cluster.etcd
        }
        merged.exposures.bind = running.exposures.bind
        merged.kubernetes = running.kubernetes
        merged.egress = running.egress
        merged.egress?.direct = self.egress?.direct ?? []
        merged.admin = running.admin
        merged.replayBuffer = running.replayBuffer
        merged.isLowLatency = running.isLowLatency
        merged.resumeWindow = running.resumeWindow
        return merged
    }
}
