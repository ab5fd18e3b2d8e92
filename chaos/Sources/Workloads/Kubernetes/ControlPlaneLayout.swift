import TestKit

/// The addresses, files and command lines of a control plane. Pure.
struct ControlPlaneLayout: Sendable, Equatable {
    struct Apiserver: Sendable, Equatable {
        var name: String
        var host: TestHost
        var port: Int

        var address: String { "\(self.host.address):\(self.port)" }
    }

    /// All apiservers depend on etcd, so it should not share a host with a server.
    var etcdHost: TestHost
    var etcdPort: Int
    var etcdPeerPort: Int
    var apiservers: [Apiserver]
    /// Holds certificates, data and logs.
    var folder: String

    func file(_ name: String) -> String { "\(self.folder)/\(name)" }

    var etcdURL: String { "http://\(self.etcdHost.address):\(self.etcdPort)" }

    func etcdCommand(_ programs: KubernetesPrograms) -> [String] {
        let peers = "http://\(self.etcdHost.address):\(self.etcdPeerPort)"
        return [
            programs.etcd, "--name", "chaos", "--data-dir", self.file("etcd"), "--listen-client-urls", self.etcdURL,
            "--advertise-client-urls", self.etcdURL, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
            "--initial-cluster", "chaos=\(peers)",
        ]
    }

    func apiserverCommand(_ apiserver: Apiserver, _ programs: KubernetesPrograms) -> [String] {
        [
            programs.apiserver, "--etcd-servers=\(self.etcdURL)", "--bind-address=\(apiserver.host.address)",
            "--advertise-address=\(apiserver.host.address)", "--secure-port=\(apiserver.port)",
            "--tls-cert-file=\(self.file("apiserver.crt"))", "--tls-private-key-file=\(self.file("apiserver.key"))",
            "--client-ca-file=\(self.file("ca.crt"))", "--service-account-key-file=\(self.file("service-accounts.key"))",
            "--service-account-signing-key-file=\(self.file("service-accounts.key"))",
            "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
            "--authorization-mode=RBAC",
            // The reconciler would publish the apiserver's address, and rejects a loopback address.
            "--endpoint-reconciler-type=none",
        ]
    }

    /// The subject alternative names. A forward has its own address, so kubectl verifies the name `kubernetes` instead.
    var names: [String] {
        let addresses = Set(self.apiservers.map(\.host.address) + ["127.0.0.1"]).sorted()
        return ["DNS:localhost", "DNS:kubernetes", "DNS:kubernetes.default.svc"] + addresses.map { "IP:\($0)" }
    }

    /// An administrator's kubeconfig for the `HOST:PORT` of an apiserver or a forward.
    func kubeconfig(_ address: String) -> String {
        """
        apiVersion: v1
        kind: Config
        clusters:
        - name: chaos
          cluster:
            server: https://\(address)
            certificate-authority: \(self.file("ca.crt"))
            tls-server-name: kubernetes
        users:
        - name: admin
          user:
            client-certificate: \(self.file("admin.crt"))
            client-key: \(self.file("admin.key"))
        contexts:
        - name: chaos
          context: {cluster: chaos, user: admin}
        current-context: chaos

        """
    }

    /// The openssl commands that create the keys and certificates, in order.
    func certificateCommands(_ programs: KubernetesPrograms) -> [[String]] {
        let key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        func leaf(_ name: String, subject: String) -> [[String]] {
            [
                [programs.openssl, "req", "-new"] + key
                    + ["-keyout", self.file("\(name).key"), "-out", self.file("\(name).csr"), "-subj", subject],
                [
                    programs.openssl, "x509", "-req", "-in", self.file("\(name).csr"), "-CA", self.file("ca.crt"), "-CAkey",
                    self.file("ca.key"), "-CAcreateserial", "-days", "30", "-extfile", self.file("\(name).ext"), "-out",
                    self.file("\(name).crt"),
                ],
            ]
        }
        let authority =
            [programs.openssl, "req", "-x509"] + key
            + ["-days", "30", "-subj", "/CN=gotunnel-chaos", "-keyout", self.file("ca.key"), "-out", self.file("ca.crt")]
        return [authority] + leaf("apiserver", subject: "/CN=kube-apiserver")
            // RBAC grants this group everything.
            + leaf("admin", subject: "/O=system:masters/CN=gotunnel-chaos")
            + [
                [
                    programs.openssl, "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-out",
                    self.file("service-accounts.key"),
                ]
            ]
    }

    /// The X.509 extension files, by name.
    var extensions: [String: String] {
        [
            "apiserver.ext": "subjectAltName=\(self.names.joined(separator: ","))\nextendedKeyUsage=serverAuth\n",
            "admin.ext": "extendedKeyUsage=clientAuth\n",
        ]
    }
}
