import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Kubernetes
import NIOCore
import Support

/// `readdress --dial`, and the options of `invite` that give a worker its place.
extension EnrolmentAdmin {
    func place(of request: InviteRequest, _ terms: InvitationTerms) throws -> WorkerPlace {
        let place: WorkerPlace = try self.parse(dial: request.dial, nodeIP: request.nodeIp)
        guard terms.role == .worker, terms.names.isExact else {
            guard place.isEmpty else { throw AdminError(400, "--dial and --node-ip are for one worker: give its name") }
            return place
        }
        let name: String = "\(terms.names)"
        if let address = place.nodeIP, let objection = self.objection(toNodeIP: address, of: name) {
            throw AdminError(409, "--node-ip \(address): \(objection)")
        }
        return place
    }

    func nodeAddressTerm(of request: InviteRequest, _ terms: InvitationTerms) throws -> InvitationRecord.NodeAddressTerm? {
        guard let isGranted = request.nodeAddress else { return nil }
        let option: String = isGranted ? "--worker" : "--no-node-network"
        guard terms.role == .worker, request.nodeIp == nil else {
            throw AdminError(400, "\(option) goes with neither --controller nor --node-ip")
        }
        if let older = self.shared.directory.server(before: "0.9.0") {
            throw AdminError(409, "\(older) would ignore \(option): upgrade every controller first")
        }
        return isGranted ? .granted : .denied
    }

    func isOffNodeNetwork(_ invitation: InvitationRecord) -> Bool {
        if let term = invitation.nodeAddress { return term == .denied }
        return invitation.place.nodeIP == nil
            && invitation.worker.flatMap(self.shared.enrolment.worker)?.isOffNodeNetwork ?? false
    }

    /// The trial of a later worker finds the same, but by then the cluster depends on its workers.
    func expectWayToFirstWorker(invitedBy invitation: InvitationRecord) async throws {
        guard invitation.terms.role == .worker, invitation.place.nodeIP == nil, !self.isOffNodeNetwork(invitation),
            let table = self.shared.routing.nodes?.current, !table.workers.keys.contains(where: table.hasNodeAddress)
        else { return }
        let prober = OverlayProber(shared: self.shared, inquiries: self.service.inquiries)
        if let refusal = await prober.wayBack(besides: invitation.worker)?.refusal { throw AdminError(409, refusal) }
    }

    func readdress(_ request: ReaddressRequest) async throws -> ActionResult {
        guard let address = try self.parse(dial: request.dial, nodeIP: nil).dial else { throw AdminError(400, "missing dial") }
        let change: @Sendable (inout RecordTransaction) throws(EnrolmentError) -> Bool = { transaction throws(EnrolmentError) in
            try transaction.readdress(request.name, to: address)
        }
        _ = try await self.service.writer.administer(dryRun: true, change)
        let isForced: Bool = request.force ?? false
        if !isForced, let worker = self.shared.enrolment.worker(request.name) {
            let failure: String? = try await self.dialer.eventLoop.flatSubmit {
                self.dialer.value.probe(address, keys: [worker.key, worker.nextKey].compactMap(\.self))
            }.get()
            if let failure {
                throw AdminError(502, "\(request.name) does not answer at \(address) (\(failure)); --force stores it anyway")
            }
        }
        if request.dryRun ?? false { return ActionResult("the controllers would dial \(request.name) at \(address)") }
        guard try await self.service.writer.administer(change) else {
            return ActionResult("the controllers already dial \(request.name) at \(address)")
        }
        self.shared.logger.notice(
            "worker's address was changed", metadata: ["client": "\(request.name)", "address": "\(address)"])
        let confirmation: Confirmation = await .collect(from: self.shared.cluster)
        return ActionResult(
            messages: ["the controllers dial \(request.name) at \(address)"]
                + confirmation.messages(consequence: "dials the old address"))
    }

    /// Nil without the node network.
    private var nodeCIDR: CIDR? { self.shared.routing.nodes == nil ? nil : self.shared.settings.current.kubernetes?.nodeCIDR }

    private func parse(dial: String?, nodeIP: String?) throws -> WorkerPlace {
        let place: WorkerPlace
        do { place = try WorkerPlace(parsingDial: dial, nodeIP: nodeIP) } catch { throw AdminError(400, "\(error)") }
        for case let address? in [place.dial?.address, place.nodeIP] where self.nodeCIDR?.contains(address) == true {
            throw AdminError(400, "\(address) is in node_cidr; give the address that the machine has without the tunnel")
        }
        return place
    }

    /// The machine may become a Node only later.
    private func objection(toNodeIP address: IPAddress, of name: String) -> String? {
        guard self.nodeCIDR != nil else { return "it needs the node network; run gotunnelctl init --node-network" }
        let nodes: [Node] = self.shared.routing.watcher?.withView { Array($0.nodes.objects.values) } ?? []
        if let controller = nodes.first(where: { $0.isControlPlane && $0.internalIPv4 == address }) {
            return "that is the controller \(controller.name), which reaches the workers through its server"
        }
        guard let other = nodes.first(where: { $0.name == name })?.internalIPv4, other != address,
            self.shared.enrolment.records.move(of: name)?.ownAddress != address
        else { return nil }
        return "the Node \(name) has the InternalIP \(other); give that address"
    }
}
