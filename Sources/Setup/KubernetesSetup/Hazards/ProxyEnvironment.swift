import Addresses

/// The variables by which a Go program chooses its proxy for HTTPS. Pure.
struct ProxyEnvironment {
    private let proxy: PlacedValue
    private let exceptions: PlacedValue?
    private let exceptionsName: String

    /// Nil without a proxy. The upper-case name of each variable goes first.
    init?(_ variables: [String: PlacedValue]) {
        func name(_ upper: String) -> String? { [upper, upper.lowercased()].first { !(variables[$0]?.value ?? "").isEmpty } }
        guard let proxy = name("HTTPS_PROXY").flatMap({ variables[$0] }) else { return nil }
        self.proxy = proxy
        self.exceptionsName = name("NO_PROXY") ?? "NO_PROXY"
        self.exceptions = variables[self.exceptionsName]
    }

    /// - Parameter place: where the variables come from.
    init?(_ variables: [String: String], place: String) { self.init(variables.mapValues { PlacedValue(value: $0, path: place) }) }

    /// For the shell in which the operator is about to make this machine a Node. kubeadm uses its proxy, and the installer of k3s
    /// copies it into the agent's unit.
    func warningForShell(destinations: [CIDR], names: [String]) -> String? {
        let list = NoProxyList(self.exceptions?.value ?? "")
        let missing: [String] =
            self.missing(destinations) + (self.entries.contains("*") ? [] : names.filter { !list.contains(.name($0)) })
        guard !missing.isEmpty else { return nil }
        return
            "This shell has HTTPS_PROXY, so kubeadm or an agent that you install from it would look for the apiserver through the "
            + "proxy, and not the tunnel. To prevent that, first run export '\(self.exceptionsName)=\((self.entries.map(String.init) + missing).joined(separator: ","))'"
    }

    /// For an apiserver that no known file starts.
    func hazard(ofRunningApiserverFor nodeCIDR: CIDR) -> Hazard? {
        self.assignment(adding: [nodeCIDR]).map {
            Self.apiserverHazard(nodeCIDR, remedy: "on each controller, restart whatever starts the apiserver with \($0)")
        }
    }

    private static func apiserverHazard(_ nodeCIDR: CIDR, remedy: String) -> Hazard {
        Hazard(
            subject: "kube-apiserver",
            message: "has HTTPS_PROXY, and its NO_PROXY lacks \(nodeCIDR), so it sends logs and exec for workers to the proxy",
            remedy: remedy)
    }

    /// The apiserver dials a kubelet at its InternalIP.
    func hazard(ofApiserverIn manifest: String, nodeCIDR: CIDR) -> Hazard? {
        guard let assignment = self.assignment(adding: [nodeCIDR]) else { return nil }
        let copy = "/etc/kubernetes/kube-apiserver.yaml.new"
        // The copy keeps the manifest's mode. kubectl prints nothing if the variable has this value already.
        let edit = "cp -p \(manifest) \(copy) && kubectl set env --local -o yaml -f \(manifest) '\(assignment)' >\(copy)"
        return Self.apiserverHazard(
            nodeCIDR,
            remedy:
                "add that range to the NO_PROXY that kubeadm runs with, and on each controller restart the apiserver with it: "
                + "\(edit) && test -s \(copy) && mv \(copy) \(manifest)")
    }

    /// - Parameter destinations: what the service has to reach through the tunnel.
    func hazard(of service: String, destinations: [CIDR]) -> Hazard? {
        guard let assignment = self.assignment(adding: destinations) else { return nil }
        let place: PlacedValue = self.exceptions ?? self.proxy
        // A unit that a package owns is replaced at its next upgrade.
        let dropIn = "/etc/systemd/system/\(service).service.d/zz-no-proxy.conf"
        let change: String =
            place.isInUnit
            ? "printf '[Service]\\nEnvironment=\(assignment)\\n' | install -D -m 644 /dev/stdin \(dropIn) && systemctl daemon-reload"
            : "printf '\\n\(assignment)\\n' >>\(place.path)"
        return Hazard(
            subject: service,
            message: "has HTTPS_PROXY in \(self.proxy.path), and its NO_PROXY lacks "
                + "\(self.missing(destinations).joined(separator: ", ")), so it dials those through the proxy and not the tunnel",
            remedy: "run \(change) && systemctl restart \(service)")
    }

    private var entries: [Substring] { (self.exceptions?.value ?? "").split { $0 == "," || $0.isWhitespace } }

    private func missing(_ destinations: [CIDR]) -> [String] {
        guard !self.entries.contains("*") else { return [] }
        let list = NoProxyList(self.exceptions?.value ?? "")
        return destinations.filter { !list.contains(all: $0) }.map { $0 == CIDR($0.network) ? "\($0.network)" : "\($0)" }
    }

    /// Nil if nothing is missing.
    private func assignment(adding destinations: [CIDR]) -> String? {
        let missing: [String] = self.missing(destinations)
        return missing.isEmpty
            ? nil : "\(self.exceptionsName)=\((self.entries.map(String.init) + missing).joined(separator: ","))"
    }
}
