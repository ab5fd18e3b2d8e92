import Addresses
import Settings

/// A machine that has its credential, and what is left to do on it.
package struct Joined {
    package let existing: Installation
    package let record: SetupRecord
    /// A worker's token, or a controller's cluster secret.
    let secret: String
    package let extra: ExtraSteps
    var etcd: EtcdProfile?
    /// The proxy of the environment, if it was the way to the servers.
    package internal(set) var inheritedProxy: ProxyURL?
    /// What is left to do for the operator of a new controller.
    package internal(set) var advice: String?

    init(_ existing: Installation, _ record: SetupRecord, secret: String, extra: ExtraSteps) {
        (self.existing, self.record, self.secret, self.extra) = (existing, record, secret, extra)
    }

    /// - Parameters:
    ///   - addresses: nil for a worker.
    ///   - proxy: nil unless `--proxy` was given.
    package func plan(addresses: ControllerAddresses?, proxy: ProxySettings?, websocketCA: String?) throws -> SetupPlan {
        try addresses.map { try SetupPlan.controller(existing, record: record, addresses: $0, secret: secret, etcd: etcd) }
            ?? SetupPlan.worker(
                existing, record: record, token: secret, proxy: proxy ?? inheritedProxy.map { .url($0) },
                websocketCA: websocketCA,
                explicit: proxy == nil ? [] : ["client.proxy", "client.proxy_password", "client.proxy_password_file"])
    }

    /// The paragraphs to print once the plan has run.
    package func remarks(after plan: SetupPlan) -> [String] {
        var paragraphs: [String] = []
        if let inheritedProxy, existing.configuration == nil {
            paragraphs.append(
                "The proxy \(inheritedProxy) from the environment is now client.proxy in \(existing.configurationPath).")
        }
        if let listen = record.directListen, listen != existing.record?.directListen {
            paragraphs.append(
                "Another daemon of this machine has the port of direct links, so client.listen is \(listen). This worker "
                    + "dials its neighbours, but they cannot dial it.")
        }
        if let former = plan.formerName {
            paragraphs.append(
                "\(former) stays enrolled. If no other machine uses that name, run gotunnelctl revoke \(former) on a controller.")
        }
        return paragraphs
    }
}
