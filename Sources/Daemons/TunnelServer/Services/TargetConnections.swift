import Settings
import StateFiles
import Synchronization

/// Shares the connections that a server can have to one target among its clients. Pure.
///
/// Each connection takes an ephemeral port, and once those are exhausted even the health check fails. A client may hold four
/// times what is still free (dynamic thresholds: Choudhury and Hahne, 1998). One client alone can thus use four fifths of the
/// limit, competing clients converge on equal shares, and room remains for a client that has few.
struct ConnectionShares: Sendable {
    private(set) var total = 0
    private var byClient: [String: Int] = [:]

    mutating func admit(_ client: String, limit: Int) -> Bool {
        guard self.byClient[client, default: 0] < 4 * (limit - self.total) else { return false }
        self.byClient[client, default: 0] += 1
        self.total += 1
        return true
    }

    mutating func release(_ client: String) {
        self.total -= 1
        self.byClient[client] = self.byClient[client].flatMap { $0 > 1 ? $0 - 1 : nil }
    }
}

/// The connections to each target, of all services and event loops.
final class TargetConnections: Sendable {
    /// Counts for as long as it exists: first the dial holds it, then the socket.
    final class Lease {
        let target: TargetAddress
        private let client: String
        private let table: TargetConnections

        fileprivate init(_ target: TargetAddress, _ client: String, _ table: TargetConnections) {
            self.target = target
            self.client = client
            self.table = table
        }

        deinit {
            self.table.shares.withLock { shares in
                shares[self.target]?.release(self.client)
                if shares[self.target]?.total == 0 { shares[self.target] = nil }
            }
        }
    }

    /// Three quarters of the ephemeral ports. The hardened unit hides the setting; Linux's default is assumed then.
    static let defaultLimit: Int = {
        let range = try? StateFile.read("/proc/sys/net/ipv4/ip_local_port_range", as: .open)
        let ends = range?.text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) } ?? []
        return max(1, (ends.count == 2 ? ends[1] - ends[0] + 1 : 28_232) * 3 / 4)
    }()

    private let shares = Mutex<[TargetAddress: ConnectionShares]>([:])

    /// Nil if the client has used up its share.
    func lease(_ target: TargetAddress, for client: String, limit: Int) -> Lease? {
        self.shares.withLock { $0[target, default: ConnectionShares()].admit(client, limit: limit) }
            ? Lease(target, client, self) : nil
    }

    func count(_ target: TargetAddress) -> Int { self.shares.withLock { $0[target]?.total ?? 0 } }
}
