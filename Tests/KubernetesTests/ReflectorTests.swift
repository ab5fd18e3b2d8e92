import Foundation
import Kubernetes
import Testing

func decode<Value: Decodable>(_ json: String, as type: Value.Type = Value.self) throws -> Value {
    try JSONDecoder().decode(type, from: Data(json.utf8))
}

@Suite struct ReflectorTests {
    private var reflector = Reflector<Node>(maximumObjects: 3)
    private var rng = SystemRandomNumberGenerator()

    private func page(_ names: [String], next token: String = "") throws -> ListPage<Node> {
        let items = names.map { #"{"metadata": {"name": "\#($0)"}}"# }.joined(separator: ",")
        return try decode(#"{"metadata": {"resourceVersion": "7", "continue": "\#(token)"}, "items": [\#(items)]}"#)
    }

    private func event(_ type: String, version: Int) throws -> WatchEvent<Node> {
        let name = type == "BOOKMARK" ? "" : #""name": "a", "#
        return try decode(#"{"type": "\#(type)", "object": {"metadata": {\#(name)"resourceVersion": "\#(version)"}}}"#)
    }

    @Test mutating func pagesBecomeOneChangeAndTheWatchBeginsAtTheirVersion() throws {
        #expect(try self.reflector.received(self.page(["a"], next: "more")) == nil)
        #expect(self.reflector.next == .list(continueToken: "more"))
        #expect(try self.reflector.received(self.page(["b"])) == .replace([Node(name: "a"), Node(name: "b")]))
        #expect(self.reflector.next == .watch(resourceVersion: "7"))
    }

    @Test mutating func aWatchGoesOnFromTheLastEventOrBookmark() throws {
        _ = try self.reflector.received(self.page([]))
        #expect(try self.reflector.received(self.event("ADDED", version: 8)) == .upsert(Node(name: "a")))
        #expect(try self.reflector.received(self.event("DELETED", version: 9)) == .delete(Node(name: "a")))
        #expect(self.reflector.watchEnded(after: .seconds(60), using: &self.rng) == .zero)
        #expect(self.reflector.next == .watch(resourceVersion: "9"))
        #expect(try self.reflector.received(self.event("BOOKMARK", version: 20)) == nil)
        _ = self.reflector.failed(APIError("connection reset"), using: &self.rng)
        self.reflector.received(currentVersion: "100")
        #expect(self.reflector.next == .watch(resourceVersion: "20"))
    }

    @Test(arguments: [("7", false), ("12", false), ("6", true)])
    mutating func aSilentWatchIsComparedWithTheCurrentVersion(current: String, isRestored: Bool) throws {
        _ = try self.reflector.received(self.page([]))
        _ = self.reflector.watchEnded(after: .seconds(60), using: &self.rng)
        #expect(self.reflector.next == .verify(resourceVersion: "7"))
        self.reflector.received(currentVersion: current)
        #expect(self.reflector.next == (isRestored ? .list(continueToken: nil) : .watch(resourceVersion: "7")))
    }

    @Test mutating func anApiserverThatWasDownIsListedAgain() throws {
        _ = try self.reflector.received(self.page([]))
        for _ in 0..<2 { _ = self.reflector.failed(APIError("connection refused"), using: &self.rng) }
        #expect(self.reflector.next == .list(continueToken: nil))
    }

    @Test(arguments: [410, 504]) mutating func aVersionThatTheApiserverDoesNotHaveIsListedAgain(code: Int) throws {
        _ = try self.reflector.received(self.page([]))
        let event: WatchEvent<Node> = try decode(#"{"type": "ERROR", "object": {"kind": "Status", "code": \#(code)}}"#)
        do {
            _ = try self.reflector.received(event)
            Issue.record("expected the event's error")
        } catch {
            _ = self.reflector.failed(error, using: &self.rng)
        }
        #expect(self.reflector.next == .list(continueToken: nil))
    }

    @Test mutating func anExpiredContinueTokenDropsThePagesSoFar() throws {
        _ = try self.reflector.received(self.page(["gone"], next: "more"))
        _ = self.reflector.failed(APIError(status: 410, "expired"), using: &self.rng)
        #expect(try self.reflector.received(self.page(["a"])) == .replace([Node(name: "a")]))
    }

    @Test mutating func retryAfterIsObeyedWithinBoundsAndThePageIsAskedForAgain() throws {
        _ = try self.reflector.received(self.page(["a"], next: "more"))
        #expect(self.reflector.failed(APIError(status: 429, "", retryAfter: .seconds(8)), using: &self.rng) == .seconds(8))
        #expect(self.reflector.failed(APIError(status: 429, "", retryAfter: .seconds(9_999)), using: &self.rng) == .seconds(60))
        #expect(self.reflector.next == .list(continueToken: "more"))
    }

    @Test mutating func watchesThatEndAtOnceBackOffUntilOneDelivers() throws {
        let waits = (0..<70).map { _ in self.reflector.watchEnded(after: .milliseconds(1), using: &self.rng) }
        #expect(waits[0] <= .milliseconds(200) && waits[5...].allSatisfy { (.milliseconds(2_500) ... .seconds(5)).contains($0) })
        _ = try self.reflector.received(self.event("MODIFIED", version: 1))
        #expect(self.reflector.failed(APIError("reset"), using: &self.rng) <= .milliseconds(200))
    }

    @Test mutating func aListIsBounded() throws {
        let page = try self.page(["a", "b", "c", "d"], next: "more")
        #expect(throws: APIError.self) { try self.reflector.received(page) }
        #expect(self.reflector.next == .list(continueToken: nil))
    }
}
