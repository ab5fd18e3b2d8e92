import CoreMetrics
import NIOCore
import NIOPosix
import Synchronization

extension ServerBootstrap {
    /// Leaves some files to the rest of the process. It takes the place of both initializers: `setUp` gets each connection that may
    /// stay, on that connection's event loop.
    func pausingWhenLowOnDescriptors(
        counting pauses: Counter, setUp: @escaping @Sendable (any Channel) throws -> Void
    ) -> ServerBootstrap {
        let borrowers = Borrowers()
        return self.serverChannelInitializer { listener in
            listener.eventLoop.makeCompletedFuture {
                try listener.pipeline.syncOperations.addHandler(AcceptPause(borrowers: borrowers, pauses: pauses))
            }
        }
        .childChannelInitializer { connection in
            connection.eventLoop.makeCompletedFuture {
                try borrowers.admit(connection)
                try setUp(connection)
            }
        }
    }
}

/// The open connections of one listener that have a file of the `DescriptorReserve`: that it is reached shows only when they are accepted.
private final class Borrowers: Sendable {
    private let count = Atomic(0)

    var isEmpty: Bool { self.count.load(ordering: .relaxed) == 0 }

    /// Throws for a connection that may not keep its file; closing resets it then.
    func admit(_ connection: any Channel) throws {
        guard let descriptor = connection.descriptor, DescriptorReserve.holds(descriptor) else { return }
        self.count.add(1, ordering: .relaxed)
        connection.closeFuture.whenComplete { _ in self.count.subtract(1, ordering: .relaxed) }
        // Many listeners together could borrow all of it.
        if DescriptorReserve.lends(descriptor) { return }
        connection.setResetsOnClose(true)
        throw DescriptorReserve.refusal
    }
}

/// Of a listening socket: while the reserve is reached, connections wait in the kernel's queue.
///
/// As long as it has borrowers it accepts one at a time: otherwise each connection that ends would let several in.
private final class AcceptPause: ChannelInboundHandler {
    typealias InboundIn = any Channel

    private static let pollInterval = TimeAmount.milliseconds(100)
    /// How many connections are accepted in a turn while files are plenty: NIO's default.
    private static let fullBatch: UInt = 4

    private let borrowers: Borrowers
    private let pauses: Counter
    private var pause: Scheduled<Void>?
    private var batch = AcceptPause.fullBatch
    /// Whether `borrowers` has seen this turn's last connection. That spares opening a file to see how many are left.
    private var isLastSeen = false

    init(borrowers: Borrowers, pauses: Counter) {
        self.borrowers = borrowers
        self.pauses = pauses
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.isLastSeen = self.unwrapInboundIn(data).eventLoop === context.eventLoop
        context.fireChannelRead(data)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        let hasRoom = self.isLastSeen && self.borrowers.isEmpty
        self.isLastSeen = false
        self.chooseBatch(context)
        if !hasRoom, self.pause == nil, DescriptorReserve.isReached() {
            // Holding `read` back is not enough: after an `accept` that failed NIO does not ask, and tries again at once.
            try? context.channel.syncOptions?.setOption(.autoRead, value: false)
            self.pollAgain(context)
        }
        context.fireChannelReadComplete()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.pause?.cancel() }

    private func chooseBatch(_ context: ChannelHandlerContext) {
        let batch = self.borrowers.isEmpty ? Self.fullBatch : 1
        guard batch != self.batch else { return }
        self.batch = batch
        try? context.channel.syncOptions?.setOption(.maxMessagesPerRead, value: batch)
    }

    private func pollAgain(_ context: ChannelHandlerContext) {
        self.pauses.increment()
        self.pause = context.eventLoop.assumeIsolated().scheduleTask(in: Self.pollInterval) {
            guard !DescriptorReserve.isReached() else { return self.pollAgain(context) }
            self.pause = nil
            self.chooseBatch(context)
            try? context.channel.syncOptions?.setOption(.autoRead, value: true)
        }
    }
}
