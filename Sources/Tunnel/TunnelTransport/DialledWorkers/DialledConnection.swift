import Addresses
import Identity
import NIOCore
import TunnelWire

/// One connection from a server to a worker, until that takes it for a link. Bound to its event loop.
package final class DialledConnection {
    package enum Event {
        case ready
        /// The `LinkServer` has it now. No event follows this or a failure.
        case taken
        case failed(HandshakeError)
    }

    private let request: ConnectorRequest
    private let name: ServerName
    private let server: LinkServer
    private let history: DialHistory
    private let keys: () -> [AuthenticationKey]
    private var report: ((Event) -> Void)?
    /// Nil once the connection is a spare.
    private var plan: DialPlan?
    private var watch = PacketLossWatch()
    private weak var handler: DialledWorkerHandler?

    /// - Parameter keys: those of which the worker may have one.
    package init(
        to address: HostPort, from name: ServerName, for server: LinkServer, on eventLoop: any EventLoop, history: DialHistory,
        keys: @escaping () -> [AuthenticationKey], report: @escaping (Event) -> Void
    ) {
        self.request = ConnectorRequest(
            host: "\(address.host)", port: address.port, eventLoop: eventLoop, connectTimeout: .seconds(3),
            handshakeTimeout: HandshakeDeadline.standard)
        self.name = name
        self.server = server
        self.history = history
        self.keys = keys
        self.report = report
        // A spare may have to carry a resume, which has no time to repeat what failed.
        let record: DialPlan.Record = history.record(host: self.request.host, port: address.port)
        self.plan = DialPlan(host: self.request.host, policy: .direct, record: record, isResume: true)
        // Later, so that `report` is never called before this returns.
        eventLoop.assumeIsolated().execute { self.dial() }
    }

    /// Nothing is reported afterwards.
    package func close() {
        self.report = nil
        self.handler?.close()
    }

    private func dial() {
        var request: ConnectorRequest = self.request
        request.maxSegment = self.plan?.route.maxSegment
        self.watch = PacketLossWatch()
        TCPConnector().connect(request).assumeIsolated().whenComplete { result in
            do {
                let channel: any Channel = try result.get()
                guard self.report != nil else { return channel.close(promise: nil) }
                let handler = DialledWorkerHandler(server: self.name, keys: self.keys) { self.handle($1) }
                self.handler = handler
                self.watch.start(on: channel)
                try channel.pipeline.syncOperations.addHandler(handler)
            } catch {
                self.fail(HandshakeError(connecting: error))
            }
        }
    }

    private func handle(_ event: DialledWorkerHandler.Event) {
        switch event {
        case .authenticated:
            self.watch.stop()
            if var plan = self.plan.take() {
                plan.succeeded()
                self.history.update(from: plan, isLinked: true, to: self.request)
            }
            self.report?(.ready)
        case .failed(let error): self.fail(error)
        case .activated(let context):
            // Adding handlers fails only on a closed channel.
            try? context.pipeline.syncOperations.addHandlers(OriginHandler(), EntryHandler(server: self.server))
            context.fireChannelActive()
            self.report.take()?(.taken)
        }
    }

    /// Dials again with smaller packets if the handshake's were lost.
    private func fail(_ error: HandshakeError) {
        let (error, isLosingPackets): (HandshakeError, Bool) = self.watch.end(with: error)
        if self.report != nil, var plan = self.plan.take() {
            if plan.failed(error, isLosingPackets: isLosingPackets) == nil {
                self.plan = plan
                self.dial()
                return
            }
            self.history.update(from: plan, isLinked: false, to: self.request)
        }
        self.report.take()?(.failed(error))
    }
}
