/// The command line of a kube-apiserver, from its manifest or from the running process.
package struct ApiserverFlags: Sendable {
    package static let selector = "egress-selector-config-file"
    package static let addressTypes = "kubelet-preferred-address-types"
    /// By name, because workers in different networks can have the same address.
    package static let addressTypesByName = "Hostname,InternalIP"
    package static let kubeadmAddressTypes = "InternalIP,ExternalIP,Hostname"

    private let command: [String]

    /// Nil for the command line of another program.
    package init?(_ command: [String]) {
        guard command.first?.split(separator: "/").last == "kube-apiserver" else { return nil }
        self.command = command
    }

    /// The last value of `--name=VALUE` or `--name VALUE`.
    package subscript(name: String) -> String? {
        let flag = "--\(name)"
        guard let index = self.command.lastIndex(where: { $0 == flag || $0.hasPrefix(flag + "=") }) else { return nil }
        if self.command[index] == flag { return self.command.dropFirst(index + 1).first ?? "" }
        return String(self.command[index].dropFirst(flag.count + 1))
    }

    /// Whether it asks for kubelets by name and not by address, as it does without the flag.
    package var dialsKubeletsByName: Bool { self[Self.addressTypes]?.hasPrefix("Hostname") ?? true }
}
