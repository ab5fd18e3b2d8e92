import Addresses
import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct WorkerListsTests {
    private var sender = WorkerLists()
    private var receiver = WorkerLists()

    init() { self.sender.linkAttached() }

    private static func paths(_ numbers: some Sequence<UInt32>, lookup: String? = nil, changed: UInt32 = 0) -> ControlMessage {
        let paths = numbers.map { PathReport.Path(address: NodeAddress($0), problem: $0 == changed ? "" : "connection refused") }
        return .paths(PathReport(locator: nil, paths: paths, lookup: lookup))
    }

    private static func introductions(_ numbers: some Sequence<UInt32>, revoked: UInt32 = 0) -> ControlMessage {
        var list = Introductions(
            isEnabled: true,
            workers: numbers.map {
                Introduction(
                    address: NodeAddress($0), name: "w\($0)",
                    verdict: $0 == revoked ? .denied(.unknown) : .granted(key: Array(repeating: 7, count: 32)))
            })
        list.observedPort = UInt16(revoked)
        return .introductions(list)
    }

    /// Checks that the message arrives whole, and returns the bytes that it took.
    @discardableResult
    private mutating func pass(_ message: ControlMessage) throws -> Int {
        let frame = self.sender.shorten(message).frame()
        let payload = try #require(frame.getSlice(at: Limits.frameHeader, length: frame.readableBytes - Limits.frameHeader))
        let type = try #require(frame.frameHeader?.type)
        let decoded = try #require(try ControlMessage(type, payload: payload))
        #expect(self.receiver.expand(decoded) == message)
        return frame.readableBytes
    }

    @Test mutating func aChangeCostsTheSameInAListOfAnyLength() throws {
        var costs: Set<[Int]> = []
        for count: UInt32 in [5, 100] {
            try self.pass(Self.paths(1...count))
            try self.pass(Self.introductions(1...count))
            let messages = [
                Self.paths(1...count + 1), Self.paths(1...count + 1, changed: 3), Self.paths(2...count + 1, changed: 3),
                Self.paths(2...count + 1, lookup: "w9"), Self.introductions(1...count, revoked: 2), Self.introductions(2...count),
            ]
            costs.insert(try messages.map { try self.pass($0) })
        }
        #expect(costs.count == 1)
    }

    @Test mutating func aNewProcessWaitsForTheWholeList() throws {
        try self.pass(Self.introductions(1...3))
        let replayed = self.sender.shorten(Self.introductions(1...4))
        self.receiver = WorkerLists()
        #expect(self.receiver.expand(replayed) == nil)
        self.sender.linkAttached()
        try self.pass(Self.introductions(1...4))
    }

    @Test mutating func aWholeListReplacesWhatIsUnsent() throws {
        let now = Instant(nanoseconds: 0)
        var session = Session(side: .dialer, configuration: SessionConfiguration(), now: now)
        for count: UInt32 in 1...3 { session.send(self.sender.shorten(Self.paths(1...count))) }
        session.send(Self.paths(1...9))
        try session.attach(peerReceived: 0, now: now)
        let frames = Array(AnyIterator { session.nextWrite(now: now, pool: nil) })
        #expect(
            frames.filter { $0.frameHeader?.type != .ping && $0.frameHeader?.type != .heartbeat } == [Self.paths(1...9).frame()])
    }
}
