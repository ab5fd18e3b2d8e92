import NIOCore
import Support

extension SessionDriver {
    /// Measures one round trip with a PING. `completion` is called once, possibly before this returns.
    package func ping(completion: @escaping (PingResult) -> Void) {
        guard self.isAttached, !self.isEnded else { return completion(.failed("the link is down")) }
        let ping = PendingPing(sent: self.environment.now, completion: completion)
        self.pings.append(ping)
        self.probe()
        self.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(3)) {
            self.pings.removeAll { $0 === ping }
            ping.completion.take()?(.failed("no answer within 3 s"))
        }
    }

    /// - Parameter answered: when the last PING that was answered had been sent.
    func completePings(upTo answered: Instant?) {
        guard let answered else { return }
        for ping in self.pings where ping.sent <= answered {
            ping.completion.take()?(.answered(after: self.environment.now - ping.sent))
        }
    }
}
