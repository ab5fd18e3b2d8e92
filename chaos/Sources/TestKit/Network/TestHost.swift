import Glibc
import Synchronization

/// How the hosts of a deployment are separated.
package enum NetworkMode: String, Sendable, CaseIterable {
    /// Each host is an address in 127.0.0.0/8. Needs no privileges.
    case loopback
    /// Each host is a network namespace. Needs root; only here can packets be dropped or delayed.
    case namespaces
}

/// An IP address, in a network namespace or in that of this process.
package struct TestHost: Sendable, Equatable {
    package let address: String
    package let namespace: String?

    package static let loopback = TestHost(address: "127.0.0.1")

    private static let allocations = Atomic<Int>(0)

    package init(address: String, namespace: String? = nil) {
        self.address = address
        self.namespace = namespace
    }

    /// Names hosts that no concurrent run uses, so that each can listen on the standard ports. `Network` creates the namespaces.
    package static func allocate(_ count: Int, _ mode: NetworkMode) -> [TestHost] {
        let pid = Int(getpid())
        let allocation = self.allocations.add(1, ordering: .relaxed).newValue
        return (0..<count).map { index in
            switch mode {
            case .loopback: TestHost(address: "127.\(64 + pid / 256 % 64).\(pid % 256).\(index + 1)")
            case .namespaces: TestHost(address: "10.98.0.\(index + 1)", namespace: "gtc\(pid)-\(allocation)-\(index + 1)")
            }
        }
    }

    /// Wraps `command` so that it runs on this host.
    package func command(_ command: [String]) -> [String] {
        self.namespace.map { ["ip", "netns", "exec", $0] + command } ?? command
    }
}
