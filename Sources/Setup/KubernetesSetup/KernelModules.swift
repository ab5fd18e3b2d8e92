import Glibc
import Provisioning

/// The kernel modules of a feature. The daemons' sandbox does not let them load any.
struct KernelModules {
    static let interception = KernelModules(feature: "interception", names: ["nf_tables", "nft_ct", "nft_socket", "nft_tproxy"])
    static let podNetwork = KernelModules(feature: "the pod network", names: Self.interception.names)
    static let nodeNetwork = KernelModules(
        feature: "the node network",
        names: [
            "tun", "nf_tables", "nft_ct", "nft_chain_nat", "nft_masq", "nft_nat", "nft_reject_inet", "nft_socket",
        ])

    let feature: String
    let names: [String]

    /// Loads them now, and lists them at `path` for every boot.
    func steps(listingAt path: String) -> [Step] {
        let list = (["# Written by gotunnelctl, for \(self.feature)."] + self.names).joined(separator: "\n") + "\n"
        return [
            .file(path, contents: list, mode: 0o644, ifDifferent: .replace),
            .task("load the kernel modules for \(self.feature)", self.load),
        ]
    }

    /// Not an error if it fails: the modules may be built in, and the daemon names any that is really missing.
    func load() async -> Outcome {
        let missing = self.names.filter { access("/sys/module/\($0)", F_OK) != 0 }
        guard !missing.isEmpty else { return .unchanged }
        let result = try? await Subprocess.run(["modprobe", "--all"] + missing)
        guard let result, result.succeeded else { return .skipped("modprobe failed; they may be built into the kernel") }
        return missing.contains { access("/sys/module/\($0)", F_OK) == 0 } ? .done : .unchanged
    }
}
