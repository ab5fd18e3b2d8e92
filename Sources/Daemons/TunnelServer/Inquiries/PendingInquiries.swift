import AdminModel
import Daemon
import Synchronization
import TunnelWire

/// The inquiries that this server has sent to its clients, until they are answered.
final class PendingInquiries: Sendable {
    private struct Key: Hashable {
        let client: String
        let id: UInt64
    }

    private let waiting = Mutex<[Key: CheckedContinuation<InquiryAnswer, Never>]>([:])

    /// - Parameter send: is called with the inquiry's id, once its answer is awaited.
    func answer(of client: String, within timeout: Duration, after send: (UInt64) -> Void) async -> InquiryAnswer {
        let id: UInt64 = .random(in: 0 ... .max)
        let expiry: Task<Void, any Error> = Task {
            try await Task.sleep(for: timeout)
            self.finish(id, of: client, with: InquiryAnswer(refusal: "it did not answer within \(timeout)"))
        }
        defer { expiry.cancel() }
        return await withCheckedContinuation { continuation in
            self.waiting.withLock { $0[Key(client: client, id: id)] = continuation }
            send(id)
        }
    }

    /// The client may be another process by now, which knows nothing of them.
    func abandon(thoseOf client: String) {
        for key in self.waiting.withLock({ Array($0.keys) }) where key.client == client {
            self.finish(
                key.id, of: client, with: InquiryAnswer(refusal: "its link was replaced or ended meanwhile, so ask again"))
        }
    }

    /// An answer that nobody awaits is not even parsed.
    func finish(_ id: UInt64, of client: String, with answer: @autoclosure () -> InquiryAnswer) {
        self.waiting.withLock { $0.removeValue(forKey: Key(client: client, id: id)) }?.resume(returning: answer())
    }
}
