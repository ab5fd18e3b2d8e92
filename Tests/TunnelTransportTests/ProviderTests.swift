import Foundation
import Identity
import Settings
import TLSProviders
import Testing
import TunnelWire

@testable import TunnelTransport

extension Transport {
    /// Links between the TLS providers, whichever is the default.
    @Suite struct ProviderTests {
        @Test(arguments: TLSProviderName.allCases, TLSProviderName.allCases)
        func aLinkCarriesDataAndResumes(client provider: TLSProviderName, server: TLSProviderName) async throws {
            let pairing = try Pairing()
            var options = try pairing.options()
            options.provider = server
            try await TunnelBed.with(options) { bed in
                bed.service("echo", try Backend.echo(keptBy: bed))
                let own = try pairing.issue(.client, "worker-1")
                let tls = try TLSContext.dialer(certificate: own, trust: pairing.trust, provider: provider)
                let dialer = try bed.dialer(credential: .certificate, tls: tls, pins: [bed.certificate.fingerprint])
                let client = try await bed.client(dialer: dialer)
                try await client.relink()
                let port = try await client.forward(to: "echo").port
                let text = String(repeating: "0123456789", count: 5_000)
                let answer = try await onThread {
                    let socket = try RawSocket.connect(port: port)
                    try socket.send(text)
                    return try socket.receive(exactly: text.utf8.count)
                }
                #expect(answer == Array(text.utf8))
                #expect(bed.hostEvents.entries == [.began(name: "worker-1"), .resumed(name: "worker-1")])
            }
        }

        /// One provider says so with an alert and the other with a CLOSE.
        @Test(arguments: TLSProviderName.allCases, TLSProviderName.allCases)
        func aRejectedCertificateIsReportedAlike(client provider: TLSProviderName, server: TLSProviderName) async throws {
            let (pairing, foreign) = (try Pairing(), try Pairing())
            var options = try pairing.options()
            options.provider = server
            try await TunnelBed.with(options) { bed in
                let own = try foreign.issue(.client, "worker-1")
                let tls = try TLSContext.dialer(certificate: own, trust: pairing.trust, provider: provider)
                let error = try await bed.refusal(try bed.dialer(credential: .certificate, tls: tls))
                #expect(error.isRefusal && error.detail == "the server rejected our certificate: see its log for the reason")
                #expect(try await bed.soleFailure() == .authentication && bed.hostEvents.entries.isEmpty)
            }
        }

        /// Handshakes with OpenSSL that end in every way. scripts/test-leaks runs 10 000 of them under AddressSanitizer.
        @Test func handshakesThatSucceedAndFail() async throws {
            let count = ProcessInfo.processInfo.environment["GOTUNNEL_HANDSHAKES"].flatMap { Int($0) } ?? 16
            let pairing = try Pairing()
            var options = try pairing.options()
            options.provider = .openssl
            try await TunnelBed.with(options) { bed in
                let attempts = try Self.attempts(bed, pairing)
                for number in 0..<count {
                    let attempt = attempts[number % attempts.count]
                    // The cut moves through the first flights of both ends.
                    if attempt.isCut { bed.proxy.cut(after: 1 + number / attempts.count % 1_000, .reset) }
                    let result = try await bed.dial(attempt.dialer, port: attempt.isCut ? bed.proxy.port : bed.serverPort)
                    let failure: HandshakeFailure? = if case .failure(let error) = result { error.failure } else { nil }
                    try #require(attempt.outcomes.contains(failure), "handshake \(number): \(result)")
                }
                @Sendable func succeeded() -> Int { bed.hostEvents.entries.count { $0 == .began(name: "worker-1") } }
                // A connection that was reset may still be in the accept queue, where it no longer counts as connected.
                try await eventually("every handshake has an outcome") { succeeded() + bed.observer.failures.count >= count }
                try await bed.noConnectionIsLeft()
                #expect(succeeded() + bed.observer.failures.count == count)
                print("\(count) handshakes: \(succeeded()) succeeded, \(bed.observer.failures.count) failed")
            }
        }

        private struct Attempt {
            var dialer: LinkDialer
            var outcomes: [HandshakeFailure?] = [nil]
            var isCut = false
        }

        private static func attempts(_ bed: TunnelBed, _ pairing: Pairing) throws -> [Attempt] {
            let foreign = try Pairing()
            let plain = try TLSContext.dialer(provider: .openssl)
            func certified(by issuer: Pairing, trusting trusted: Pairing) throws -> LinkDialer {
                let own = try issuer.issue(.client, "worker-1")
                return try bed.dialer(
                    credential: .certificate, tls: .dialer(certificate: own, trust: trusted.trust, provider: .openssl))
            }
            let token = try bed.dialer(tls: plain)
            return [
                Attempt(dialer: token),
                Attempt(dialer: try certified(by: pairing, trusting: pairing)),
                Attempt(dialer: try bed.dialer(tls: .dialer(provider: .boringssl))),
                Attempt(dialer: try bed.dialer(credential: bed.credential("wrong"), tls: plain), outcomes: [.authentication]),
                Attempt(
                    dialer: try bed.dialer(tls: plain, pins: [bed.foreignCertificate().fingerprint]), outcomes: [.authentication]),
                Attempt(dialer: try certified(by: foreign, trusting: pairing), outcomes: [.authentication]),
                Attempt(
                    dialer: try bed.dialer(tls: .dialer(trust: foreign.trust, provider: .openssl)), outcomes: [.authentication]),
                Attempt(dialer: token, outcomes: [.tls, .disconnected], isCut: true),
            ]
        }
    }
}
