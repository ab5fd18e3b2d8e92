/// The addresses, files and command lines of a three-member etcd on 127.0.0.1, with mutual TLS for clients and peers. Pure.
package struct EtcdLayout: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        package let id: String
        package let clientPort: Int
        let peerPort: Int

        package var endpoint: String { "https://127.0.0.1:\(self.clientPort)" }
        var peerURL: String { "https://127.0.0.1:\(self.peerPort)" }
    }

    package enum Identity: String, Sendable, CaseIterable {
        case member, root, gotunnel

        /// With authentication on, etcd takes the common name for the user, and its JSON gateway refuses a certificate with one.
        var subject: String { self == .gotunnel ? "/O=gotunnel" : "/CN=\(self)" }
    }

    package static let memberIDs = ["etcd-1", "etcd-2", "etcd-3"]
    /// Where the servers keep their keys.
    package static let prefix = "/gotunnel-test/"

    package let members: [Member]
    /// Holds certificates and data.
    package let directory: String
    /// The user that the servers authenticate as, with the password in `passwordFile`; nil while authentication is off.
    var user: String?

    init(directory: String) throws {
        self.directory = directory
        self.members = try Self.memberIDs.map { Member(id: $0, clientPort: try Ports.free(), peerPort: try Ports.free()) }
    }

    package var authority: String { "\(self.directory)/ca.crt" }
    package func certificate(_ identity: Identity) -> String { "\(self.directory)/\(identity).crt" }
    package func key(_ identity: Identity) -> String { "\(self.directory)/\(identity).key" }
    package var passwordFile: String { "\(self.directory)/password" }
    func dataDirectory(_ member: Member) -> String { "\(self.directory)/\(member.id)" }

    /// The openssl commands that create the keys and certificates, in order.
    var certificateCommands: [[String]] {
        let request = [
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30",
        ]
        let authorityKey = "\(self.directory)/ca.key"
        let leaves = Identity.allCases.map { identity in
            request + [
                "-subj", identity.subject, "-keyout", self.key(identity), "-out", self.certificate(identity),
                "-CA", self.authority, "-CAkey", authorityKey, "-addext", "basicConstraints=CA:FALSE",
                "-addext", "subjectAltName=IP:127.0.0.1",
            ]
        }
        return [request + ["-subj", "/CN=etcd-ca", "-keyout", authorityKey, "-out", self.authority]] + leaves
    }

    func command(_ member: Member) -> [String] {
        let tls = ["", "peer-"].flatMap { side in
            [
                "--\(side)client-cert-auth", "--\(side)trusted-ca-file=\(self.authority)",
                "--\(side)cert-file=\(self.certificate(.member))", "--\(side)key-file=\(self.key(.member))",
            ]
        }
        let listeners = [
            "--listen-client-urls=\(member.endpoint)", "--advertise-client-urls=\(member.endpoint)",
            "--listen-peer-urls=\(member.peerURL)",
        ]
        return ["etcd", "--logger=zap"] + self.bootstrapFlags(member) + listeners + tls
    }

    /// What a new member and a member restored from a snapshot must be told.
    func bootstrapFlags(_ member: Member) -> [String] {
        [
            "--name=\(member.id)", "--data-dir=\(self.dataDirectory(member))", "--initial-advertise-peer-urls=\(member.peerURL)",
            "--initial-cluster=\(self.members.map { "\($0.id)=\($0.peerURL)" }.joined(separator: ","))",
        ]
    }

    /// etcdctl as the root user.
    func etcdctl(_ members: [Member]) -> [String] {
        [
            "etcdctl", "--endpoints=\(members.map(\.endpoint).joined(separator: ","))", "--cacert=\(self.authority)",
            "--cert=\(self.certificate(.root))", "--key=\(self.key(.root))",
        ]
    }

    /// `cluster.etcd` of a server's configuration.
    func settings(endpoints: [String]) -> String {
        let list = endpoints.map { "\"\($0)\"" }.joined(separator: ", ")
        let login = self.user.map { ", user: \($0), password_file: \"\(self.passwordFile)\"" } ?? ""
        return "{endpoints: [\(list)], ca: \"\(self.authority)\", certificate: \"\(self.certificate(.gotunnel))\", "
            + "key: \"\(self.key(.gotunnel))\", prefix: \"\(Self.prefix)\"\(login)}"
    }
}
