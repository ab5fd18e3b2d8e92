import NIOCore

/// What keeps one direction of a link from carrying more.
package enum Bottleneck: UInt8, Sendable, CaseIterable {
    case line = 1
    case loss
    case sendBuffer
    case receiveBuffer
    case senderCPU
    case receiverCPU
    /// `limits.bandwidth_per_client`.
    case bandwidthLimit
    /// The round trip has grown by more than the link's own traffic explains.
    case congestion
}

/// What one direction of a link has carried in a few seconds.
package struct Throughput: Equatable, Sendable {
    /// The unit is bytes per second.
    package var rate: UInt64
    /// Retransmitted segments in a million; nil if the sender does not say.
    package var loss: UInt32?
    /// Nil if the link has carried all that it was given.
    package var bottleneck: Bottleneck?

    package init(rate: UInt64, loss: UInt32? = nil, bottleneck: Bottleneck? = nil) {
        self.rate = rate
        self.loss = loss
        self.bottleneck = bottleneck
    }

    func write(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(self.rate, self.loss ?? .max, self.bottleneck?.rawValue ?? 0)
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.rate = try buffer.readWire(UInt64.self, "rate")
        let loss: UInt32 = try buffer.readWire(UInt32.self, "loss")
        self.loss = loss <= 1_000_000 ? loss : nil
        self.bottleneck = Bottleneck(rawValue: try buffer.readWire(UInt8.self, "bottleneck"))
    }
}

/// USAGE: what one end of a busy link has measured. Some bottlenecks show only at the sender, and others only at the receiver.
package struct LinkUsage: WirePayload, Equatable {
    package static let frameType: FrameType = .usage

    package var sent: Throughput
    package var received: Throughput

    package init(sent: Throughput, received: Throughput) {
        self.sent = sent
        self.received = received
    }

    package func write(into buffer: inout ByteBuffer) {
        self.sent.write(into: &buffer)
        self.received.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(sent: try Throughput(reading: &buffer), received: try Throughput(reading: &buffer))
    }
}

/// One direction of a link, as both of its ends have seen it.
package struct PathMeasurement: Equatable, Sendable {
    /// In milliseconds: how long a measurement is shown.
    package static let lifetime: Int64 = 600_000

    package var throughput: Throughput
    /// The unit is microseconds.
    package var roundTrip: UInt32
    /// The unit is milliseconds since 1970.
    package var time: Int64

    package init(_ throughput: Throughput, roundTrip: UInt32, time: Int64) {
        self.throughput = throughput
        self.roundTrip = roundTrip
        self.time = time
    }

    package func write(into buffer: inout ByteBuffer) {
        self.throughput.write(into: &buffer)
        buffer.writeMultipleIntegers(self.roundTrip, self.time)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(
            try Throughput(reading: &buffer), roundTrip: try buffer.readWire(UInt32.self, "round trip"),
            time: try buffer.readWireTime())
    }
}

/// One direction of a link between two other machines, as a server passes it on.
package struct MeasuredLeg: Equatable, Sendable {
    package let from: String
    package let to: String
    package var measurement: PathMeasurement

    package init(from: String, to: String, _ measurement: PathMeasurement) {
        self.from = from
        self.to = to
        self.measurement = measurement
    }

    func write(into buffer: inout ByteBuffer) {
        buffer.writeWireName(self.from)
        buffer.writeWireName(self.to)
        self.measurement.write(into: &buffer)
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.from = try buffer.readWireName("sender")
        self.to = try buffer.readWireName("receiver")
        self.measurement = try PathMeasurement(reading: &buffer)
    }
}

/// The legs of a relayed path that a worker cannot measure itself.
package struct RemoteLegs: Equatable, Sendable {
    private static let limit: Int = 32

    private let legs: [MeasuredLeg]
    /// The server's clock, in milliseconds since 1970.
    private let time: Int64

    package init(_ legs: [MeasuredLeg], time: Int64) {
        self.legs = Array(legs.prefix(Self.limit))
        self.time = time
    }

    /// Returns the legs with the receiver's times, because the server's clock may be anything.
    package func shifted(to now: Int64) -> [MeasuredLeg] {
        self.legs.map { leg in
            var shifted: MeasuredLeg = leg
            shifted.measurement.time = now - min(max(0, self.time - leg.measurement.time), PathMeasurement.lifetime)
            return shifted
        }
    }

    func write(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(self.time, UInt8(self.legs.count))
        for leg in self.legs { leg.write(into: &buffer) }
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        let time: Int64 = try buffer.readWireTime()
        var legs: [MeasuredLeg] = []
        for _ in 0..<(try buffer.readWire(UInt8.self, "legs")) { legs.append(try MeasuredLeg(reading: &buffer)) }
        self.init(legs, time: time)
    }
}

extension ByteBuffer {
    /// In milliseconds since 1970. Bounded, so that arithmetic on it cannot overflow.
    package mutating func readWireTime() throws(WireError) -> Int64 {
        Int64(Swift.min(try self.readWire(UInt64.self, "time"), 1 << 47))
    }
}
