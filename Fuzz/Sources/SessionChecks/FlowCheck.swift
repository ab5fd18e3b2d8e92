import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Runs a script against two sessions that exchange datagrams over a link that is cut at any byte.
package enum FlowCheck {
    /// The body of the fuzz target. Each step is two bytes: the action with the end that takes it, and an argument.
    ///
    /// - Returns: the failure, or nil if both sessions kept their invariants.
    package static func run(_ input: [UInt8]) -> String? {
        var pair = FlowPair()
        for index in stride(from: 1, to: input.count, by: 2) {
            do throws(WireError) {
                try pair.step(input[index - 1], Int(input[index]))
            } catch {
                return pair.isForged ? pair.failure : "a protocol violation between honest ends: \(error)"
            }
            if let failure = pair.failure { return failure }
        }
        return nil
    }
}

private struct FlowPair {
    private struct End {
        var session: Session
        var flows: [StreamID] = []
        /// Written to the link and not read yet.
        var inFlight = ByteBuffer()
        /// The datagrams sent on each flow that may still arrive, oldest first.
        var sent: [StreamID: [ByteBuffer]] = [:]
    }

    private static let configuration = {
        var configuration = SessionConfiguration()
        (configuration.flows, configuration.datagramQueue, configuration.flowIdleTimeout) = (4, 100_000, .seconds(5))
        return configuration
    }()

    private var now = Instant(nanoseconds: 0)
    private var ends: [End] = []
    private var serial: UInt8 = 0
    /// A frame was made up, so a violation or an unknown datagram is no failure.
    private(set) var isForged = false
    private(set) var failure: String?

    init() {
        for side in [SessionSide.dialer, .acceptor] {
            var session = Session(side: side, configuration: Self.configuration, now: self.now)
            // The first count of a first link is always zero, which no session refuses.
            try? session.attach(peerReceived: 0, now: self.now)
            self.ends.append(End(session: session))
        }
    }

    mutating func step(_ step: UInt8, _ argument: Int) throws(WireError) {
        let (end, scale) = (Int(step >> 7), Int(step >> 4 & 7))
        let flow = self.ends[end].flows.suffix(1 + argument % 6).first ?? 1
        switch step & 15 {
        case 0, 1: self.open(at: end, source: "10.0.0.\(argument % 3):\(argument)")
        case 2...4: self.send(at: end, flow, size: scale == 7 ? Limits.datagram + 1 - argument : argument << scale)
        case 5, 6: self.write(at: end, frames: 1 + argument)
        case 7...9: try self.read(at: end, bytes: argument << (2 * scale))
        case 10: self.ends[end].session.opened(flow)
        case 11: self.ends[end].session.refuse(flow, Refusal(.other, "no"))
        case 12: self.ends[end].session.reset(flow, .cancelled)
        case 13: self.wait(.milliseconds(argument << scale))
        case 14: try self.replaceLink()
        default: if scale > 3 { self.forge(at: end, [.datagram, .data, .fin, .opened][scale - 4], flow, length: argument) }
        }
        self.check(end)
    }

    private mutating func open(at end: Int, source: String) {
        let open = Open(destination: .service("a"), source: source, transport: .udp)
        if let id = try? self.ends[end].session.openFlow(open, now: self.now) { self.ends[end].flows.append(id) }
    }

    private mutating func send(at end: Int, _ flow: StreamID, size: Int) {
        self.serial &+= 1
        let datagram = ByteBuffer(repeating: self.serial, count: size)
        self.ends[end].sent[flow, default: []].append(datagram)
        self.ends[end].session.sendDatagram(flow, datagram, now: self.now)
    }

    private mutating func write(at end: Int, frames: Int) {
        for _ in 0..<frames {
            guard let frame = self.ends[end].session.nextWrite(now: self.now) else { return }
            self.ends[end].inFlight.writeImmutableBuffer(frame)
        }
    }

    private mutating func forge(at end: Int, _ type: FrameType, _ flow: StreamID, length: Int) {
        self.isForged = true
        self.ends[end].inFlight.writeInteger(FrameHeader(stream: flow, type: type, length: length).packed)
        self.ends[end].inFlight.writeRepeatingByte(0, count: length)
    }

    private mutating func read(at end: Int, bytes: Int) throws(WireError) {
        let length = min(bytes, self.ends[1 - end].inFlight.readableBytes)
        self.ends[end].session.feed(self.ends[1 - end].inFlight.readSlice(length: length) ?? ByteBuffer(), now: self.now)
        while let event = try self.ends[end].session.nextEvent(now: self.now) {
            if case .open(let id, _) = event { self.ends[end].flows.append(id) }
            guard case .datagram(let id, let datagram) = event, !self.isForged else { continue }
            guard let index = self.ends[1 - end].sent[id]?.firstIndex(of: datagram) else {
                self.failure = "a datagram of flow \(id) arrived changed, twice or out of order"
                return
            }
            self.ends[1 - end].sent[id]?.removeFirst(index + 1)
        }
    }

    private mutating func wait(_ span: Duration) {
        self.now = self.now + span
        for end in 0..<2 { _ = self.ends[end].session.onTimer(now: self.now) }
    }

    private mutating func replaceLink() throws(WireError) {
        for end in 0..<2 {
            self.ends[end].session.detach(now: self.now)
            self.ends[end].inFlight = ByteBuffer()
        }
        let received = self.ends.map(\.session.received)
        for end in 0..<2 { try self.ends[end].session.attach(peerReceived: received[1 - end], now: self.now) }
    }

    private mutating func check(_ end: Int) {
        let session = self.ends[end].session
        if session.flowCount > Self.configuration.flows { self.failure = "\(session.flowCount) flows exceed the limit" }
        if session.streamCount != 0, !self.isForged { self.failure = "a flow counts as a stream" }
        // Besides the queue: one partly received frame, and a RESET or an OPEN and its answers for each flow there has been.
        let bound = Self.configuration.datagramQueue + Limits.framePayload + 256 * (1 + self.ends[end].flows.count)
        if session.heldBytes - session.replayBytes > bound { self.failure = "\(session.heldBytes) bytes are held" }
    }
}
