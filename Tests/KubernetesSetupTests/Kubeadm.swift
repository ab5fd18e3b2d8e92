/// What kubeadm 1.34.3 wrote in the lab, without gotunnel's flags and volumes in its configuration and with them.
enum Kubeadm {
    static func manifest(egress: Bool = false) throws -> String { try self.text("kube-apiserver", egress) }
    static func configuration(egress: Bool = false) throws -> String { try self.text("cluster-configuration", egress) }

    private static func text(_ name: String, _ egress: Bool) throws -> String {
        String(decoding: try Golden.bytes("kubeadm/\(name)\(egress ? "-egress" : "").yaml"), as: UTF8.self)
    }
}
