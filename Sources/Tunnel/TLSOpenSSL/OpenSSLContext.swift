import COpenSSL
import TLSAPI

/// An `SSL_CTX`. It is not changed after `init`, so all threads may create connections from it (openssl-threads(7)).
final class OpenSSLContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let isServer: Bool
    /// In the wire format of ALPN: preceded by its length.
    let applicationProtocol: [UInt8]?

    /// The library's own cleanup at exit would free its state while event loops still use it.
    private static let initializationFailure: TLSError? = {
        let options = OPENSSL_INIT_LOAD_CONFIG | OPENSSL_INIT_LOAD_SSL_STRINGS | OPENSSL_INIT_NO_ATEXIT
        return OPENSSL_init_ssl(UInt64(options), nil) == 1 ? nil : ErrorQueue.failure(to: "load openssl.cnf")
    }()

    init(role: TLSRole, applicationProtocol: String?) throws {
        if let failure = Self.initializationFailure { throw failure }
        ErrorQueue.clear()
        defer { ErrorQueue.clear() }
        self.isServer = if case .server = role { true } else { false }
        // `SSL_CTX_new` applies the `system_default` section of openssl.cnf.
        guard let pointer = SSL_CTX_new(self.isServer ? TLS_server_method() : TLS_client_method()) else {
            throw ErrorQueue.failure(to: "create a context with the settings of openssl.cnf")
        }
        self.pointer = pointer
        self.applicationProtocol = applicationProtocol.map { [UInt8($0.utf8.count)] + $0.utf8 }
        try self.requireTLS13()
        try self.preferAES128()
        try self.disableResumption()
        // An idle connection keeps no record buffers, and the chain is sent as configured, not completed from the client CAs.
        COpenSSL_CTX_set_mode(pointer, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN)
        switch role {
        case .client(let identity):
            if let identity { try self.present(identity) }
            self.delegateVerification()
        case .server(let identity, let clientCertificate):
            try self.present(identity)
            try self.request(clientCertificate)
        }
        if let applicationProtocol = self.applicationProtocol { try self.negotiate(applicationProtocol) }
    }

    deinit { SSL_CTX_free(self.pointer) }

    // MARK: Policy

    /// The names of the enabled TLS 1.3 cipher suites, in the order of preference.
    private var cipherSuites: [String] {
        let ciphers = SSL_CTX_get_ciphers(self.pointer)
        return (0..<max(0, COpenSSL_sk_SSL_CIPHER_num(ciphers))).map { COpenSSL_sk_SSL_CIPHER_value(ciphers, $0) }
            .filter { SSL_CIPHER_get_kx_nid($0) == NID_kx_any }.map { String(cString: SSL_CIPHER_get_name($0)) }
    }

    /// A policy that excludes TLS 1.3 is not overridden. It fails here, and not in every handshake.
    private func requireTLS13() throws {
        let maximum = COpenSSL_CTX_get_max_proto_version(self.pointer)
        guard maximum == 0 || maximum >= TLS1_3_VERSION, SSL_CTX_get_options(self.pointer) & COpenSSL_OP_NO_TLSv1_3 == 0,
            !self.cipherSuites.isEmpty
        else {
            throw TLSError(.setup, "openssl.cnf disables TLS 1.3; allow it in MaxProtocol, Protocol and Ciphersuites")
        }
        try ErrorQueue.require(COpenSSL_CTX_set_min_proto_version(self.pointer, TLS1_3_VERSION) == 1, to: "require TLS 1.3")
    }

    /// Unless openssl.cnf changes the list, prefer the cheapest suite, as BoringSSL does. The set of suites stays the same.
    private func preferAES128() throws {
        let suites = self.cipherSuites
        let preferred = "TLS_AES_128_GCM_SHA256"
        guard suites.joined(separator: ":") == String(cString: OSSL_default_ciphersuites()) else { return }
        let list = (suites.filter { $0 == preferred } + suites.filter { $0 != preferred }).joined(separator: ":")
        try ErrorQueue.require(SSL_CTX_set_ciphersuites(self.pointer, list) == 1, to: "order the cipher suites")
    }

    /// A resumed handshake presents no certificate. In TLS 1.3, SSL_OP_NO_TICKET alone only makes tickets refer to the cache.
    private func disableResumption() throws {
        SSL_CTX_set_options(self.pointer, COpenSSL_OP_NO_TICKET)
        COpenSSL_CTX_set_session_cache_mode(self.pointer, SSL_SESS_CACHE_OFF)
        try ErrorQueue.require(SSL_CTX_set_num_tickets(self.pointer, 0) == 1, to: "disable session tickets")
    }

    // MARK: Certificates

    private func present(_ identity: TLSIdentity) throws {
        try PEM.withCertificates(identity.chainPEM) { chain in
            // Both calls also check the key size and the signature against the security level.
            let isAccepted =
                SSL_CTX_use_certificate(self.pointer, chain[0]) == 1
                && chain.dropFirst().allSatisfy { COpenSSL_CTX_add1_chain_cert(self.pointer, $0) == 1 }
            try ErrorQueue.require(isAccepted, to: "use the certificate under the policy of openssl.cnf")
        }
        try PEM.withPrivateKey(identity.keyPEM) { key in
            let isAccepted = SSL_CTX_use_PrivateKey(self.pointer, key) == 1 && SSL_CTX_check_private_key(self.pointer) == 1
            try ErrorQueue.require(isAccepted, to: "use the private key")
        }
    }

    private func request(_ clientCertificate: TLSRole.ClientCertificate) throws {
        switch clientCertificate {
        case .notRequested: SSL_CTX_set_verify(self.pointer, SSL_VERIFY_NONE, nil)
        case .optional: self.delegateVerification()
        case .required(let authorities):
            SSL_CTX_set_verify(self.pointer, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
            // A store of our own takes precedence over any CAs that openssl.cnf names.
            guard let store = X509_STORE_new() else { throw ErrorQueue.failure(to: "create a certificate store") }
            defer { X509_STORE_free(store) }
            try PEM.withCertificates(authorities) { certificates in
                let isStored = certificates.allSatisfy { X509_STORE_add_cert(store, $0) == 1 }
                try ErrorQueue.require(
                    isStored && COpenSSL_CTX_set1_verify_cert_store(self.pointer, store) == 1, to: "use the CAs")
            }
        }
    }

    private func delegateVerification() {
        SSL_CTX_set_verify(self.pointer, SSL_VERIFY_PEER, nil)
        SSL_CTX_set_cert_verify_callback(self.pointer, { store, _ in PeerChain.verify(store) }, nil)
    }

    // MARK: ALPN

    private func negotiate(_ entry: [UInt8]) throws {
        guard self.isServer else {
            // Unlike the other functions, this one returns 0 for success.
            try ErrorQueue.require(SSL_CTX_set_alpn_protos(self.pointer, entry, UInt32(entry.count)) == 0, to: "set ALPN")
            return
        }
        // Every connection retains this object, so the callback never outlives it.
        SSL_CTX_set_alpn_select_cb(
            self.pointer,
            { _, selected, length, offered, count, argument in
                let offered = UnsafeBufferPointer(start: offered, count: Int(count))
                guard let argument, let start = offered.baseAddress,
                    let index = Unmanaged<OpenSSLContext>.fromOpaque(argument).takeUnretainedValue().index(in: offered)
                else { return SSL_TLSEXT_ERR_NOACK }
                length?.pointee = offered[index]
                selected?.pointee = start + index + 1
                return SSL_TLSEXT_ERR_OK
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Where our protocol is in a client's list of length-prefixed names.
    private func index(in offered: UnsafeBufferPointer<UInt8>) -> Int? {
        guard let entry = self.applicationProtocol else { return nil }
        var index = 0
        while index < offered.count {
            if offered[index...].starts(with: entry) { return index }
            index += 1 + Int(offered[index])
        }
        return nil
    }
}
