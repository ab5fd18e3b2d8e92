import AdminModel
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Instruments
import Logging
import NIOCore
import NIOHTTPTypes
import NIOPosix
import ServiceLifecycle
import Synchronization

/// Serves the admin API on bound listeners. It has its own event loop, so neither a scrape nor a stuck caller affects the
/// data plane.
package struct AdminServer: Service {
    /// Returns the current `admin.password`.
    package typealias Password = @Sendable () throws -> String

    private let responder: @Sendable (AdminListener) -> RouterResponder<BasicRequestContext>
    private let listeners: [AdminListener]
    private var late: @Sendable () async -> AdminListener? = { nil }
    /// What the log calls it.
    private var subject: String = "admin API"
    private var admits: @Sendable (SocketAddress?) -> Bool = { _ in true }
    private let limits: AdminLimits
    private let logger: Logger

    /// - Parameters:
    ///   - late: waits for a further listener, which could not be bound at the start.
    ///   - password: asked for on TCP only.
    package init(
        source: any AdminSource, lifecycle: (any AdminLifecycle)? = nil, registry: MetricsRegistry,
        events: RecentEvents = RecentEvents(), listeners: [AdminListener],
        late: @escaping @Sendable () async -> AdminListener? = { nil }, password: Password? = nil,
        limits: AdminLimits = AdminLimits(), logger: Logger
    ) {
        self.responder = { listener in
            var routes = AdminRoutes(
                source: source, lifecycle: lifecycle, registry: registry, events: events, limits: limits,
                audit: AuditLog(logger: logger), allowsActions: listener.allowsActions)
            if !listener.allowsActions {
                routes.hostCheck = HostCheck(configured: listener.host)
                routes.passwordCheck = password.map(PasswordCheck.init)
            }
            return routes.responder()
        }
        self.listeners = listeners
        self.late = late
        self.limits = limits
        self.logger = logger
    }

    /// Serves the web page for a daemon in another process.
    package init(_ proxy: DashboardProxy, listener: AdminListener, logger: Logger) {
        self.responder = { _ in proxy.responder() }
        self.listeners = [listener]
        self.limits = AdminLimits()
        self.logger = logger
    }

    /// Serves `/metrics` and nothing else.
    /// - Parameter admits: gets each caller's address. One that it refuses is closed unread, and takes no other's place.
    package init(
        metrics registry: MetricsRegistry, listener: AdminListener, admits: @escaping @Sendable (SocketAddress?) -> Bool,
        logger: Logger
    ) {
        self.responder = { _ in
            let router = Router(context: BasicRequestContext.self, options: .autoGenerateHeadEndpoints)
            router.get("/metrics") { _, _ in Response.text(registry.exposition(), type: Exposition.contentType) }
            return router.buildResponder()
        }
        self.listeners = [listener]
        self.subject = "metrics port"
        self.admits = admits
        self.limits = AdminLimits()
        self.logger = logger
    }

    /// Serves until the task is cancelled or a graceful shutdown begins, then closes the listeners and removes their files.
    package func run() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        await withDiscardingTaskGroup { tasks in
            for listener in listeners {
                tasks.addTask { await serve(listener, on: group) }
            }
            tasks.addTask {
                if let listener = await cancelWhenGracefulShutdown(late) { await serve(listener, on: group) }
            }
            // A service that returns shuts down its whole group, so keep running even without a listener.
            tasks.addTask { try? await gracefulShutdown() }
        }
        for listener in listeners { listener.removeFile() }
        try await group.shutdownGracefully()
    }

    private func serve(_ listener: AdminListener, on group: MultiThreadedEventLoopGroup) async {
        let open = ConnectionCount(limit: limits.connections)
        let http = channel(for: listener, open)
        let waiting = WaitingConnections()
        do {
            let server = try await ServerBootstrap(group: group)
                .childChannelOption(ChannelOptions.allowRemoteHalfClosure, value: true)
                .bind(listener.descriptor) { channel -> EventLoopFuture<HTTP1Channel.Value> in
                    guard admits(channel.remoteAddress), open.admit(channel) else {
                        return channel.close().flatMap { channel.eventLoop.makeFailedFuture(ChannelError.eof) }
                    }
                    return http.setup(channel: channel, logger: logger).map { waiting.add($0) }
                }
            logger.info("\(subject) is listening", metadata: ["place": "\(listener.place)"])
            await untilShutdown(of: server.channel, Task { try await accept(from: server, http, waiting) })
        } catch {
            logger.error("\(subject) cannot listen", metadata: ["place": "\(listener.place)", "error": "\(error)"])
        }
    }

    /// Handles connections until the listener is closed, then closes those that are left.
    ///
    /// Must not be cancelled or drop an accepted connection: NIO traps when an async channel is released unused.
    private func accept(
        from server: NIOAsyncChannel<HTTP1Channel.Value, Never>, _ http: HTTP1Channel, _ waiting: WaitingConnections
    ) async throws {
        let result: Result<Void, any Error>
        do {
            try await server.executeThenClose { inbound in
                try await withThrowingDiscardingTaskGroup { tasks in
                    for try await connection in inbound {
                        waiting.remove(connection)
                        tasks.addTask { await http.handle(value: connection, logger: logger) }
                    }
                    tasks.cancelAll()
                }
            }
            result = .success(())
        } catch {
            result = .failure(error)
        }
        await withDiscardingTaskGroup { tasks in
            for connection in waiting.takeAll() {
                tasks.addTask { await http.handle(value: connection, logger: logger) }
            }
            tasks.cancelAll()
        }
        try result.get()
    }

    /// Waits for `serving`, which ends when `listener` is closed by a shutdown or a cancellation.
    private func untilShutdown(of listener: any Channel, _ serving: Task<Void, any Error>) async {
        let result = await withTaskCancellationHandler {
            await withGracefulShutdownHandler {
                await serving.result
            } onGracefulShutdown: {
                listener.close(promise: nil)
            }
        } onCancel: {
            listener.close(promise: nil)
        }
        if case .failure(let error) = result {
            logger.error("\(subject) has stopped", metadata: ["error": "\(error)"])
        }
    }

    private func channel(for listener: AdminListener, _ open: ConnectionCount) -> HTTP1Channel {
        let responder = responder(listener)
        let limits = limits
        let logger = logger
        var configuration = HTTP1Channel.Configuration(
            additionalChannelHandlers: [RequestDeadlineHandler(limits: limits)])
        configuration.httpDecoder = .init(
            maxHeaderFieldSize: limits.head, maxHeaderListSize: limits.head, maxHeaderFieldCount: 100)
        return HTTP1Channel(
            responder: { request, writer, channel in
                guard open.serves(channel) else {
                    let busy = ByteBuffer(string: #"{"error": "the daemon is busy with other callers; try again"}"#)
                    let head = HTTPResponse(
                        status: .serviceUnavailable,
                        headerFields: [
                            .contentType: "application/json", .contentLength: "\(busy.readableBytes)", .connection: "close",
                        ])
                    try await writer.write(response: head, body: ResponseBody(byteBuffer: busy))
                    throw ConnectionMustClose()
                }
                let context = BasicRequestContext(source: ApplicationRequestContextSource(channel: channel, logger: logger))
                let response = try await CallerSocket.$current.withValue(CallerSocket(channel: channel)) {
                    try await responder.respond(to: request, context: context)
                }
                let mustClose = response.headers[.connection] == "close"
                try await writer.write(response: response.head, body: response.body)
                if mustClose { throw ConnectionMustClose() }
            }, configuration: configuration)
    }
}

/// Thrown after a response to close its connection; Hummingbird closes on any error from the responder.
private struct ConnectionMustClose: Error {}

/// Counts the connections of one listener. As many again as it serves are told that it is busy.
private final class ConnectionCount: Sendable {
    private let limit: Int
    private let open = Mutex<(served: Set<ObjectIdentifier>, others: Int)>(([], 0))

    /// For a caller beyond the limit to send its request.
    private static let refusalTime: TimeAmount = .seconds(2)

    init(limit: Int) {
        self.limit = limit
    }

    /// Counts `channel` until it is closed; false if there is no room even to refuse it.
    func admit(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let isAdmitted: Bool = open.withLock { open in
            if open.served.count < limit { return open.served.insert(id).inserted }
            guard open.others < limit else { return false }
            open.others += 1
            return true
        }
        guard isAdmitted else { return false }
        let timer: Scheduled<Void>? =
            serves(channel) ? nil : channel.eventLoop.scheduleTask(in: Self.refusalTime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in
            timer?.cancel()
            self.open.withLock { if $0.served.remove(id) == nil { $0.others -= 1 } }
        }
        return true
    }

    func serves(_ channel: any Channel) -> Bool { open.withLock { $0.served.contains(ObjectIdentifier(channel)) } }
}

/// Connections accepted but not yet handled. Tracked here because the inbound stream drops those that arrive while the
/// listener closes.
private final class WaitingConnections: Sendable {
    private let connections = Mutex<[ObjectIdentifier: HTTP1Channel.Value]>([:])

    func add(_ connection: HTTP1Channel.Value) -> HTTP1Channel.Value {
        connections.withLock { $0[ObjectIdentifier(connection.channel)] = connection }
        return connection
    }

    func remove(_ connection: HTTP1Channel.Value) {
        _ = connections.withLock { $0.removeValue(forKey: ObjectIdentifier(connection.channel)) }
    }

    func takeAll() -> [HTTP1Channel.Value] {
        connections.withLock { connections in
            defer { connections = [:] }
            return Array(connections.values)
        }
    }
}
