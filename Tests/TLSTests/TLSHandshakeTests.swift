import Identity
import NIOCore
import NIOEmbedded
import Settings
import TLSAPI
import TLSProviders
import Testing

/// The handshake of every pair of providers, in memory.
@Suite struct TLSHandshakeTests {
    @Test(arguments: Providers.all, [1, 65_536])
    func bothVerifiersGetTheChainAsSent(_ providers: Providers, readSize: Int) throws {
        let pki = try TestPKI()
        let chain = TLSIdentity(chainPEM: pki.client.certificatePEM + "\n" + pki.server.certificatePEM, keyPEM: pki.client.keyPEM)
        let pair = try TLSPair(providers, pki, presenting: chain, asking: .optional)
        #expect(try pair.acceptServer(size: readSize) == [pki.server.leafDER])
        let verification = try #require(pair.server.nextVerification())
        #expect(verification.chain == [pki.client.leafDER, pki.server.leafDER])
        verification.verdict.succeed(true)
        try pair.exchange(size: readSize)
        #expect(pair.client.events == [.completed("test/1")] && pair.server.events == [.completed("test/1")])
    }

    @Test(arguments: Providers.all)
    func anOptionalCertificateMayBeAbsent(_ providers: Providers) throws {
        let pair = try TLSPair(providers, TestPKI(), asking: .optional)
        try pair.acceptServer()
        #expect(pair.server.nextVerification() == nil && pair.server.events == [.completed("test/1")])
    }

    /// A TLS 1.3 client has finished, and may send data, before the server has verified it.
    @Test(arguments: Providers.all, [true, false])
    func aClientsDataWaitsForTheVerdict(_ providers: Providers, isAccepted: Bool) throws {
        let pki = try TestPKI()
        let pair = try TLSPair(providers, pki, presenting: pki.client.tls, asking: .optional)
        try pair.acceptServer()
        pair.client.send("early")
        try pair.exchange()
        #expect(pair.server.events.isEmpty && pair.server.received.readableBytes == 0)
        try #require(pair.server.nextVerification()).verdict.succeed(isAccepted)
        pair.client.send(", late")
        try pair.exchange()
        #expect(String(buffer: pair.server.received) == (isAccepted ? "early, late" : ""))
        #expect(pair.server.events.contains(.completed("test/1")) == isAccepted)
        #expect(pair.server.errors.map(\.kind) == (isAccepted ? [] : [.handshake]))
        #expect(pair.server.channel.isActive == isAccepted && pair.client.channel.isActive == isAccepted)
    }

    @Test(arguments: Providers.all)
    func aRejectedServerGetsAnAlertAndNoCertificate(_ providers: Providers) throws {
        let pki = try TestPKI()
        let pair = try TLSPair(providers, pki, presenting: pki.client.tls, asking: .optional)
        try pair.exchange()
        try #require(pair.client.nextVerification()).verdict.succeed(false)
        try pair.exchange()
        #expect(pair.client.errors.map(\.kind) == [.handshake] && pair.client.events.last == .inactive)
        #expect(pair.server.errors.map(\.kind) == [.handshake] && pair.server.nextVerification() == nil)
        // OpenSSL 3.0 does not encrypt this alert, and BoringSSL takes that for a damaged record.
        if providers.client == .openssl, providers.server == .boringssl { return }
        #expect(pair.server.errors.first?.isCertificateAlert == true, "\(pair.server.errors)")
    }

    @Test(arguments: Providers.all)
    func aVerdictAfterTheConnectionHasClosedIsIgnored(_ providers: Providers) throws {
        let pki = try TestPKI()
        let pair = try TLSPair(providers, pki, presenting: pki.client.tls, asking: .optional)
        try pair.acceptServer()
        pair.server.drop()
        try #require(pair.server.nextVerification()).verdict.succeed(true)
        try pair.exchange()
        #expect(pair.server.events == [.error(.closedDuringHandshake), .inactive])
    }

    @Test(arguments: Providers.all)
    func aRequiredCertificateMustBeOfTheGivenCA(_ providers: Providers) throws {
        let (pki, foreign) = (try TestPKI(), try TestPKI())
        let required = TLSRole.ClientCertificate.required(authorities: Array(pki.authority.certificatePEM.utf8))
        let valid = try TLSPair(providers, pki, presenting: pki.client.tls, asking: required)
        try valid.acceptServer()
        let handler = valid.server.channel.pipeline.syncOperations.tlsContext?.handler as? any TLSHandler
        #expect(valid.server.events == [.completed("test/1")] && handler?.peerCertificateDER == pki.client.leafDER)
        for identity in [foreign.client.tls, nil] {
            let pair = try TLSPair(providers, pki, presenting: identity, asking: required)
            try pair.acceptServer()
            #expect(pair.server.errors.map(\.kind) == [.handshake] && pair.server.events.last == .inactive)
            #expect(pair.client.errors.map(\.kind) == [.record] && pair.client.events.last == .inactive)
            if identity == nil { #expect(pair.client.errors.first?.isCertificateAlert == true) }
        }
    }

    @Test(arguments: Providers.all, [nil, "test/", "test/10"])
    func anotherApplicationProtocolIsNotSelected(_ providers: Providers, offered: String?) throws {
        let pair = TLSPair(
            client: try TLSEnd(providers.client, .client(nil), applicationProtocol: offered),
            server: try TLSEnd(providers.server, .server(TestPKI().server.tls, clientCertificate: .notRequested)))
        try pair.acceptServer()
        #expect(pair.client.events == [.completed(nil)] && pair.server.events == [.completed(nil)])
    }

    @Test(arguments: TLSProviderName.allCases)
    func invalidKeysAndCertificatesAreRejected(_ provider: TLSProviderName) throws {
        let pki = try TestPKI()
        let (chain, key) = (pki.server.certificatePEM, pki.server.keyPEM)
        let damaged = chain + "\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
        func load(_ chain: String, _ key: String) throws {
            _ = try provider.library.makeFactory(
                for: .client(TLSIdentity(chainPEM: chain, keyPEM: key)), applicationProtocol: nil)
        }
        // The libraries' errors differ, so the intact pair shows that the damage is the reason.
        try load(chain, key)
        for (chain, key) in [(chain, pki.client.keyPEM), (chain, "text"), ("text", key), (damaged, key)] {
            #expect(throws: (any Error).self) { try load(chain, key) }
        }
    }
}
