import Foundation
import Synchronization

/// Hosts in network namespaces, each connected by a veth pair to one bridge. Needs root, iproute2 and nftables.
///
/// Any number of `LinkFault`s can be active at once. nftables in the bridge drops packets, and tc-tbf(8) limits rates. Delay
/// comes from a `DelayedLink` in this process, because not every kernel has netem. A host's first delay inserts that link, which
/// disconnects the host for some microseconds, and the link then stays. A path through two of them carries about 100 MB/s per CPU.
package final class Network: Sendable {
    package let hosts: [TestHost]
    /// The namespace of the bridge.
    private let bridge: String
    /// Applies to everything that any host sends.
    private let baseDelay: Duration
    private let leftovers: Leftovers?
    private let state = Mutex(State())

    private struct State {
        var lastID = 0
        var faults: [LinkFaultID: LinkFault] = [:]
        /// By host index.
        var delays: [Int: DelayedLink] = [:]

        var orderedFaults: [LinkFault] { self.faults.sorted { $0.key < $1.key }.map(\.value) }
    }

    /// - Parameters:
    ///   - hosts: from `TestHost.allocate(_, .namespaces)`.
    ///   - roundTrip: between any two hosts.
    package init(_ hosts: [TestHost], roundTrip: Duration = .zero, leftovers: Leftovers? = nil) throws {
        let namespaces = hosts.compactMap(\.namespace)
        guard let first = namespaces.first, namespaces.count == hosts.count else {
            throw TestError("every host of a network needs a namespace")
        }
        self.hosts = hosts
        self.bridge = "\(first)-br"
        self.baseDelay = roundTrip / 2
        self.leftovers = leftovers
        do {
            try self.create(namespaces)
            if roundTrip > .zero {
                try self.state.withLock { state in for host in hosts.indices { try self.applyDelay(host, &state) } }
            }
        } catch {
            self.remove()
            throw error
        }
    }

    private func create(_ namespaces: [String]) throws {
        for name in [self.bridge] + namespaces {
            try self.leftovers?.note(.namespace(name))
            try Command.run(["ip", "netns", "add", name])
            try Self.ip(name, "link set lo up")
        }
        try Self.ip(self.bridge, "link add br0 up type bridge")
        for (index, name) in namespaces.enumerated() {
            try Self.ip(name, "link add eth0 type veth peer name \(LinkRules.port(index)) netns \(self.bridge)")
            try Self.ip(self.bridge, "link set \(LinkRules.port(index)) master br0 up")
            try Self.ip(name, "addr add \(self.hosts[index].address)/24 dev eth0")
            try Self.ip(name, "link set eth0 up")
        }
        try self.loadRules(LinkRules.table + "\n")
    }

    /// Deletes the namespaces, and with them all faults.
    package func remove() {
        self.state.withLock { state in
            for link in state.delays.values { link.stop() }
            (state.faults, state.delays) = ([:], [:])
        }
        for name in self.hosts.compactMap(\.namespace) + [self.bridge] {
            _ = try? Command.run(["ip", "netns", "del", name])
            if !FileManager.default.fileExists(atPath: "/run/netns/\(name)") { self.leftovers?.forget(.namespace(name)) }
        }
    }

    /// From now on, these hosts can only dial this TCP port, as from behind a strict firewall.
    package func confine(_ hosts: [Int], toPort port: Int) throws {
        try self.loadRules(LinkRules.confinement(of: hosts, toPort: port))
    }

    // MARK: Faults

    /// The active faults, oldest first.
    package var faults: [LinkFault] { self.state.withLock { $0.orderedFaults } }

    /// Injects a fault. It lasts until `end` or `heal`, independently of other faults.
    @discardableResult
    package func begin(_ fault: LinkFault) throws -> LinkFaultID {
        if let problem = fault.problem(hosts: self.hosts.count) { throw TestError(problem) }
        return try self.state.withLock { state in
            state.lastID += 1
            let id = LinkFaultID(number: state.lastID)
            state.faults[id] = fault
            do {
                try self.apply(fault, &state)
            } catch {
                state.faults[id] = nil
                try? self.apply(fault, &state)
                throw error
            }
            return id
        }
    }

    /// Does nothing if the fault has already ended.
    package func end(_ id: LinkFaultID) throws {
        try self.state.withLock { state in
            guard let fault = state.faults.removeValue(forKey: id) else { return }
            try self.apply(fault, &state)
        }
    }

    /// Ends all faults.
    package func heal() throws {
        for id in self.state.withLock({ $0.faults.keys.sorted() }) { try self.end(id) }
    }

    /// Updates the mechanism that `changed` uses to the combined effect of the active faults.
    private func apply(_ changed: LinkFault, _ state: inout State) throws {
        switch changed {
        case .cut, .cutOneWay, .isolate, .loss: try self.loadRules(LinkRules.text(state.orderedFaults))
        case .rate(let host, _): try self.applyRate(host, LinkRules.rate(of: host, state.orderedFaults))
        case .delay(let host, _): try self.applyDelay(host, &state)
        }
    }

    private func applyRate(_ host: Int, _ rate: Int?) throws {
        // The bucket holds 10 ms of traffic, and at least two unsegmented packets of 64 KiB.
        let change = rate.map { "replace dev eth0 root tbf rate \($0)bps burst \(max($0 / 100, 131_072)) latency 400ms" }
        try Command.run(self.hosts[host].command(Self.words("tc qdisc \(change ?? "del dev eth0 root")")))
    }

    private func applyDelay(_ host: Int, _ state: inout State) throws {
        let link = try state.delays[host] ?? self.insertDelayedLink(host)
        state.delays[host] = link
        link.setDelay(self.baseDelay + LinkRules.delay(of: host, state.orderedFaults))
    }

    /// Moves the host's veth to a bridge of its own and connects that to the main bridge through a `DelayedLink`.
    private func insertDelayedLink(_ host: Int) throws -> DelayedLink {
        let (hostSide, bridgeSide, inner) = ("e\(host + 1)", LinkRules.delayPort(host), "br\(host + 1)")
        try Self.ip(self.bridge, "link add \(inner) up type bridge")
        let link = try DelayedLink(from: hostSide, to: bridgeSide, in: self.bridge)
        do {
            try Self.ip(self.bridge, "link set \(hostSide) master \(inner) up")
            try Self.ip(self.bridge, "link set \(bridgeSide) master br0 up")
            try Self.ip(self.bridge, "link set \(LinkRules.port(host)) master \(inner)")
        } catch {
            link.stop()
            throw error
        }
        return link
    }

    private func loadRules(_ rules: String) throws {
        try Command.run(["ip", "netns", "exec", self.bridge, "nft", "-f", "-"], input: rules)
    }

    private static func ip(_ namespace: String, _ arguments: String) throws {
        try Command.run(["ip", "-n", namespace] + self.words(arguments))
    }

    private static func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }
}
