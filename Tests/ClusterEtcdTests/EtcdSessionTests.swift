import ClusterCore
import NIOCore
import Support
import Testing

@testable import ClusterEtcd

@Suite("The session with etcd")
struct EtcdSessionTests {
    private var session = EtcdSession(name: "a", endpoints: ["one", "two"], timing: EtcdTiming(electionTimeout: .seconds(1)))
    private var etcd = EtcdModel()
    private var now = Instant(nanoseconds: 0)

    init() { self.session.pursue(EtcdGoal()) }

    /// Answers calls until the session has no more; the watch delivers nothing.
    @discardableResult
    private mutating func answer() -> [EtcdCall] {
        var calls: [EtcdCall] = []
        while let call = self.session.nextCall(now: self.now), let reply = self.etcd.perform(call, now: self.now) {
            calls.append(call)
            self.session.received(reply, now: self.now)
        }
        return calls
    }

    private mutating func lead() {
        var goal = EtcdGoal()
        goal.wantsLease = true
        self.session.pursue(goal)
        self.answer()
        self.session.watched(self.etcd.changes(after: 1), now: self.now)
    }

    @Test("a watch that ends is replaced at the next endpoint, from a new list")
    mutating func compacted() {
        self.answer()
        self.etcd.apply([KeyChange(key: .leader, value: ByteBuffer(string: "b"), lease: 7)])
        self.session.failed("the watched revision was compacted", now: self.now)
        #expect(self.answer() == [.check(lease: nil), .list])
        #expect(self.session.view.endpoint == "two" && self.session.view.problem == nil)
        #expect(self.session.watchedRevision == 2 && self.session.view.contents?.leader == "b")
    }

    @Test("a watch that goes silent is noticed")
    mutating func stalled() {
        self.answer()
        self.etcd.apply([KeyChange(key: .leader, value: ByteBuffer(string: "b"), lease: 7)])
        for _ in 0..<2 {
            #expect(self.session.view.contents?.leader == nil)
            self.now = self.now + .seconds(1)
            self.answer()
        }
        #expect(self.session.view.contents?.leader == "b")
    }

    @Test("there is a problem once every endpoint has failed, and then the calls are spaced")
    mutating func unavailable() {
        for reason in ["refused", "no quorum", "refused"] {
            #expect(self.session.view.problem == nil && self.session.nextCall(now: self.now) != nil)
            self.session.failed(reason, now: self.now)
        }
        #expect(self.session.view.problem == "etcd is unavailable (one: refused; two: no quorum)")
        #expect(self.session.nextCall(now: self.now) == nil)
    }

    @Test("the lease counts from when its renewal was sent, and a late renewal does not bring it back")
    mutating func lease() {
        self.lead()
        let sentAt = self.now + .seconds(1)
        #expect(self.session.nextCall(now: sentAt) == .check(lease: 1))
        self.session.received(.checked(KeyRevisions(leader: 2), leaseSeconds: 5), now: sentAt + .seconds(2))
        #expect(self.session.view.lease?.until == sentAt + .seconds(4))
        #expect(self.session.nextCall(now: sentAt + .seconds(3)) == .check(lease: 1))
        self.session.received(.checked(KeyRevisions(leader: 2), leaseSeconds: 5), now: sentAt + .seconds(4))
        #expect(self.session.view.lease == nil)
    }

    @Test("a head that another program wrote is never overwritten")
    mutating func unreadable() {
        self.etcd.apply([KeyChange(key: .head, value: ByteBuffer(string: "{}"))])
        self.lead()
        #expect(self.session.view.problem?.contains("another program") == true && self.etcd.revision == 2)
    }

    @Test(
        "only the keys that gotunnel writes are read",
        arguments: ["", "ports/0", "ports/01", "ports/70000", "head/x", "records/"])
    func foreignKeys(name: String) { #expect(EtcdKey(name: name) == nil) }
}
