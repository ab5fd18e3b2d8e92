import NIOCore
import TunnelWire

/// Holds back the first bytes of a link until they contain the ClientHello. It then lets `place` add the handlers that take the
/// link, passes them the bytes, and leaves the pipeline.
final class ClientHelloReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private var place: ((ClientHello) -> Void)?
    private var bytes: ByteBuffer?

    init(place: @escaping (ClientHello) -> Void) { self.place = place }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.bytes.setOrWriteImmutableBuffer(self.unwrapInboundIn(data))
        guard let clientHello = self.bytes.flatMap(ClientHello.init(peeking:)), let bytes = self.bytes.take() else { return }
        self.place.take()?(clientHello)
        context.fireChannelRead(self.wrapInboundOut(bytes))
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
