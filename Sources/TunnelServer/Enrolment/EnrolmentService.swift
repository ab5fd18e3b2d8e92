import Daemon
import Enrolment
import Foundation
import Identity
import Logging
import NIOCore
import Settings
import TunnelTransport
import TunnelWire

/// Answers the machines that join and leave.
final class EnrolmentService: EnrolmentHost {
    let writer: EnrolmentWriter
    private let shared: SharedState
    private let configEnvironment: ConfigEnvironment

    private static let kubeconfigLimit = 32 << 10

    init(_ shared: SharedState, _ configEnvironment: ConfigEnvironment) {
        self.writer = EnrolmentWriter(engine: shared.cluster, store: shared.enrolment, directory: shared.directory)
        self.shared = shared
        self.configEnvironment = configEnvironment
    }

    func key(for dialer: Hello) -> AuthenticationKey? { self.shared.enrolment.key(for: dialer) }

    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws(RequestRefusal) -> LinkResponse {
        let metadata: Logger.Metadata = ["client": "\(peer.hello.name)", "address": "\(peer.address)"]
        do {
            guard request.kind == .join else {
                try await self.leave(peer)
                self.shared.logger.notice("worker has left", metadata: metadata)
                return LinkResponse()
            }
            let answer = try await self.join(request, peer)
            self.shared.logger.notice(
                answer.controller == nil ? "worker has joined" : "controller has joined",
                metadata: metadata.merging([
                    "invitation": "\(peer.hello.tokenID)", "token": "\(request.credential?.tokenID ?? "")",
                ]) { $1 })
            return LinkResponse(body: ByteBuffer(bytes: try JSONEncoder().encode(answer)))
        } catch {
            self.shared.logger.warning("enrolment request failed", metadata: metadata.merging(["reason": "\(error)"]) { $1 })
            throw RequestRefusal("\(error)", isTemporary: (error as? EnrolmentError)?.kind != .refused)
        }
    }

    private func join(_ request: LinkRequest, _ peer: AuthenticatedPeer) async throws -> JoinAnswer {
        let name = peer.hello.name
        guard let key = peer.token?.key, let invitation = self.shared.enrolment.records.invitation(key.tokenID),
            invitation.key == key,
            let credential = request.credential
        else { throw EnrolmentError(.refused, "joining needs an invitation: get one with gotunnelctl invite") }
        let isWorker = invitation.terms.role == .worker
        if isWorker, case .refused(let reason) = self.shared.rules.current.policy.mayConnect(client: name) {
            throw EnrolmentError(.refused, reason)
        }
        // First, so that a failure here does not use up the invitation.
        let answer = JoinAnswer(
            server: self.shared.name, addresses: self.shared.clientAddresses.map(\.text),
            isKubernetes: self.shared.settings.current.kubernetes != nil,
            apiserver: self.shared.routing.watcher?.withView {
                $0.clusterInfo.objects.values.compactMap(\.endpoint).first?.description
            },
            controller: isWorker ? nil : try self.controllerDetails())
        _ = try await self.writer.commit { transaction throws(EnrolmentError) in
            try transaction.join(name, invitation: key, credential: credential)
        }
        return answer
    }

    /// Throws if this server cannot admit controllers.
    func controllerDetails() throws -> JoinAnswer.Controller {
        let settings = self.shared.settings.current
        guard let secret = settings.cluster?.secrets.first else {
            throw EnrolmentError(.refused, "\(settings.name) has no server.cluster.secret_file, which a joining controller needs")
        }
        let kubeconfig = try settings.kubernetes.map {
            try self.configEnvironment.files.read($0.kubeconfig, limit: Self.kubeconfigLimit)
        }
        let ownServices = settings.services.filter { settings.kubernetes == nil || $0.name != ServiceSettings.apiserverName }
        let toCopy = [
            ("server.services", !ownServices.isEmpty), ("server.clients", settings.clients != nil),
            ("server.tokens", !settings.tokens.isEmpty), ("server.tls.client_ca", settings.tls?.clientCA != nil),
        ]
        var controller = JoinAnswer.Controller(
            clusterSecret: try secret.read(in: self.configEnvironment).reveal(), peers: self.shared.peerAddresses.map(\.text),
            kubeconfig: kubeconfig.map { String(decoding: $0.bytes, as: UTF8.self) }, settingsToCopy: toCopy.filter(\.1).map(\.0))
        controller.clusterCIDRs = settings.kubernetes?.clusterCIDRs.map(\.description)
        if self.shared.directory.leadership?.engine == .etcd, let etcd = settings.cluster?.etcd {
            controller.etcd = try EtcdProfile(etcd, in: self.configEnvironment)
        }
        return controller
    }

    private func leave(_ peer: AuthenticatedPeer) async throws {
        let name = peer.hello.name
        guard let key = peer.token?.key, self.shared.enrolment.worker(name)?.key == key else {
            throw EnrolmentError(
                .refused, "\(name) did not join by invitation: remove its credential from the servers' configuration")
        }
        try await self.writer.commit { $0.leave(name, credential: key) }
    }

    /// Makes this server a voter if it has joined by invitation, once. Runs until it is cancelled.
    func completeOwnJoin() async {
        let (name, store) = (self.shared.name, self.shared.enrolment)
        for await _ in store.changes.stream {
            while store.contains(RecordKind.controller.key(name)) {
                if self.shared.directory.leadership?.role != .learner {
                    try? await self.writer.commit { $0.completeJoin(ofController: name) }
                } else if (try? await self.shared.cluster.administer(.addVoter(name))) == .done {
                    self.shared.logger.notice("this server has become a voter")
                }
                guard (try? await Task.sleep(for: .milliseconds(200))) != nil else { return }
            }
        }
    }
}

extension SharedState {
    /// Where clients dial the servers, this one first. A server that advertises nothing for clients is dialled as its peers do.
    var clientAddresses: [PeerAddress] {
        let settings = self.settings.current
        let own = settings.advertise.isEmpty ? self.ownPeerAddresses : []
        return (own + self.servers.peers.servers.flatMap(\.addresses)).distinct
    }

    /// Where servers dial each other, this one first.
    var peerAddresses: [PeerAddress] {
        (self.ownPeerAddresses + self.directory.otherServers.filter { $0.member.state != .left }.flatMap(\.member.addresses))
            .distinct
    }

    private var ownPeerAddresses: [PeerAddress] {
        let settings = self.settings.current
        guard settings.clusterAddresses.isEmpty else { return settings.clusterAddresses }
        return ["0.0.0.0", "::"].contains(settings.address.host.description) ? [] : [settings.address.peerAddress]
    }
}

extension [PeerAddress] {
    /// In the same order, without duplicates.
    var distinct: [PeerAddress] {
        var seen = Set<PeerAddress>()
        return self.filter { seen.insert($0).inserted }
    }
}
