import Provisioning
import Yams

import struct Kubernetes.ApiserverFlags

/// A directory or file of the machine that the apiserver's pod mounts at the same path.
struct HostVolume {
    let name: String
    let path: String
    let type: String
    let isReadOnly: Bool

    static let selector = HostVolume(name: "egress-selector", path: EgressSelector.path, type: "File", isReadOnly: true)
    /// The directory and not the socket: the apiserver must start before the socket exists, and see a new one.
    static let socket = HostVolume(
        name: "gotunnel-egress", path: EgressSelector.socketDirectory, type: "DirectoryOrCreate", isReadOnly: false)
}

/// A YAML document that gives the apiserver its flags and mounts.
protocol ApiserverDocument: Sendable {
    /// What error messages call it.
    static var title: String { get }
    /// The mounts, each with a `name` and a `mountPath`.
    var mounts: [Node] { get }
    /// Exactly what was parsed, until something is changed.
    var text: String { get }

    func flag(_ name: String) -> String?
    mutating func setFlag(_ name: String, to value: String?) throws
    mutating func add(_ volume: HostVolume) throws
    mutating func remove(_ volume: HostVolume) throws
}

extension ApiserverDocument {
    var mountsSocket: Bool { self.mounts(.socket) }

    /// - Parameter includingSelector: false if the operator's own file and flag are in use.
    func addingEgress(includingSelector: Bool) throws -> Self {
        var document = self
        if includingSelector {
            if let other = self.flag(ApiserverFlags.selector), other != EgressSelector.path {
                throw SetupError(.configuration, "\(Self.title) names another egress selector, \(other); remove that flag")
            }
            try document.setFlag(ApiserverFlags.selector, to: EgressSelector.path)
        }
        try document.setFlag(ApiserverFlags.addressTypes, to: ApiserverFlags.addressTypesByName)
        for volume in includingSelector ? [HostVolume.selector, .socket] : [.socket] {
            guard !self.mounts.contains(where: { $0["mountPath"]?.string == volume.path }) else { continue }
            guard !self.mounts.contains(where: { $0["name"]?.string == volume.name }) else {
                throw SetupError(.configuration, "\(Self.title) has another volume called \(volume.name); rename it")
            }
            try document.add(volume)
        }
        return document
    }

    /// - Parameter addressTypes: the flag's value before `addingEgress`, if it is known.
    func removingEgress(includingSelector: Bool, addressTypes: String?) throws -> Self {
        var document = self
        if includingSelector, self.flag(ApiserverFlags.selector) == EgressSelector.path {
            try document.setFlag(ApiserverFlags.selector, to: nil)
            if self.mounts(.selector) { try document.remove(.selector) }
        }
        guard self.mountsSocket else { return document }
        try document.remove(.socket)
        if self.flag(ApiserverFlags.addressTypes) == ApiserverFlags.addressTypesByName {
            try document.setFlag(ApiserverFlags.addressTypes, to: addressTypes ?? ApiserverFlags.kubeadmAddressTypes)
        }
        return document
    }

    private func mounts(_ volume: HostVolume) -> Bool {
        self.mounts.contains { $0["name"]?.string == volume.name && $0["mountPath"]?.string == volume.path }
    }
}

extension ApiserverDocument {
    /// Covers both the node network and the egress selector, because both modes read these documents.
    static var remedyWithoutKubeadm: String {
        "correct it, or set up the node network with --kubeconfig FILE; "
            + "for the egress selector, see \"Without kubeadm\" in docs/reference/egress-routing.md"
    }
}
