import Foundation
import Identity
import NIOCore

@testable import TunnelTransport

/// Helpers for the handshake tests.
extension TunnelBed {
    /// The error of a dial that must fail.
    func refusal(_ dialer: LinkDialer, port: Int? = nil) async throws -> HandshakeError {
        switch try await self.dial(dialer, port: port) {
        case .failure(let error): return error
        case .success(let answer): throw Overdue(description: "the handshake succeeded with \(answer.peer.name)")
        }
    }

    /// Waits until the server has finished with every connection; returns the single handshake failure.
    func soleFailure() async throws -> HandshakeFailure {
        // A connection that the peer has closed may still be in the accept queue.
        try await eventually("a handshake fails") { self.observer.failures.count > 0 }
        try await self.noConnectionIsLeft()
        let failures = self.observer.failures.entries
        guard failures.count == 1 else { throw Overdue(description: "not one failure but \(failures)") }
        return failures[0].failure
    }

    /// Waits until the server has closed every connection and the gate is empty.
    func noConnectionIsLeft() async throws {
        try await eventually("the server has closed every connection") {
            let load = self.options.gate.load
            return load.active == 0 && load.waiting == 0 && RawSocket.connections(touching: [self.serverPort]) == 0
        }
    }

    func relay(certificate: ServerCertificate, client: String = "worker-1") async throws -> TLSRelay {
        try await TLSRelay.start(
            certificate: certificate, target: self.serverPort, serverName: Placement.hostName(client: client),
            group: self.clientGroup)
    }

    /// A lookalike of the server's certificate.
    func foreignCertificate() throws -> ServerCertificate {
        let directory = try TemporaryDirectory()
        return try ServerCertificate.loadOrCreate(directory: directory.path, name: "server-1", at: Date())
    }

    /// A client that sends arbitrary bytes; with `serverName` nil, it sends no SNI.
    func rawPeer(
        serverName: String? = Placement.hostName(client: "worker-1"), protocols: [String] = [TLSContext.applicationProtocol]
    ) async throws -> RawPeer {
        try await RawPeer.connect(
            port: self.serverPort, offer: RawPeer.Offer(protocols: protocols, serverName: serverName), group: self.clientGroup)
    }
}

extension [UInt8] {
    func contains(_ part: some Sequence<UInt8>) -> Bool { Data(self).range(of: Data(part)) != nil }
}
