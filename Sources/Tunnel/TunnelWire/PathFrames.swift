import Addresses
import NIOCore

/// PATHS: the workers that a client wants to be introduced to, and how it reaches each. It replaces the client's earlier one.
package struct PathReport: WirePayload, Equatable {
    package struct Path: Sendable, Equatable {
        package let address: NodeAddress
        /// Why it is not direct; empty if it is.
        package let problem: String

        package init(address: NodeAddress, problem: String) {
            self.address = address
            self.problem = WireText.clean(problem)
        }
    }

    package static let frameType: FrameType = .paths

    /// Nil if the client's configuration forbids direct links.
    package let locator: Locator?
    package let paths: [Path]
    /// The name or IPv4 address of one more Node, which the client wants to have resolved.
    package let lookup: String?

    package init(locator: Locator?, paths: [Path] = [], lookup: String? = nil) {
        self.locator = locator
        self.paths = Array(paths.prefix(Limits.paths))
        self.lookup = lookup
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(flags: self.locator != nil, self.lookup != nil, self.locator?.hasExtension ?? false))
        self.locator?.write(into: &buffer)
        if let lookup { buffer.writeWireName(lookup) }
        buffer.writeInteger(UInt16(self.paths.count))
        for path in self.paths {
            buffer.writeWire(path.address)
            buffer.writeWireText(path.problem)
        }
        if let locator, locator.hasExtension { locator.writeExtension(into: &buffer) }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let flags: UInt8 = try buffer.readWire(UInt8.self, "flags")
        var locator: Locator? = flags & 1 == 0 ? nil : try Locator(reading: &buffer)
        let lookup: String? = flags & 2 == 0 ? nil : try buffer.readWireName("worker")
        var paths: [Path] = []
        for _ in 0..<(try buffer.readWireCount("paths")) {
            let address: NodeAddress = try buffer.readNodeAddress("node address")
            paths.append(Path(address: address, problem: try buffer.readWireText("problem")))
        }
        if flags & 4 != 0 { try locator?.readExtension(from: &buffer) }
        self.init(locator: locator, paths: paths, lookup: lookup)
    }
}

/// What a server tells one worker about another.
package struct Introduction: Sendable, Equatable {
    package enum Denial: UInt8, Sendable {
        /// No worker has the address, or the policy does not admit it. Also stands for the reasons of later versions.
        case unknown = 1
        case clusterSetting = 2
        /// One of the two has a hand-written token or a certificate.
        case notEnrolled = 3
    }

    package enum Verdict: Sendable, Equatable {
        /// With the 32 bytes that authenticate this pair.
        case granted(key: [UInt8])
        case denied(Denial)
    }

    package let address: NodeAddress
    /// Nil if no worker has the address.
    package let name: String?
    package var verdict: Verdict
    /// Nil while it is offline, and if it takes no part in direct links.
    package var locator: Locator?
    /// Whether the two workers share a site, and so should link before they have anything to send.
    package var isNeighbour: Bool

    package init(address: NodeAddress, name: String?, verdict: Verdict, locator: Locator? = nil, isNeighbour: Bool = false) {
        self.address = address
        self.name = name
        self.verdict = verdict
        self.locator = locator
        self.isNeighbour = isNeighbour
    }

    package var key: [UInt8]? { if case .granted(let key) = self.verdict { key } else { nil } }

    fileprivate func write(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(self.address.number, UInt8(flags: self.name != nil, self.locator != nil, self.isNeighbour))
        if let name { buffer.writeWireName(name) }
        self.locator?.write(into: &buffer)
        switch self.verdict {
        case .granted(let key): buffer.writeBytes([0] + key)
        case .denied(let denial): buffer.writeInteger(denial.rawValue)
        }
    }

    fileprivate init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.address = try buffer.readNodeAddress("node address")
        let flags: UInt8 = try buffer.readWire(UInt8.self, "flags")
        self.name = flags & 1 == 0 ? nil : try buffer.readWireName("worker")
        self.locator = flags & 2 == 0 ? nil : try Locator(reading: &buffer)
        self.isNeighbour = flags & 4 != 0
        let code: UInt8 = try buffer.readWire(UInt8.self, "verdict")
        self.verdict =
            code == 0 ? .granted(key: try buffer.readWireBytes(32, "key")) : .denied(Denial(rawValue: code) ?? .unknown)
    }
}

/// INTRODUCTIONS: a server's answer to PATHS, which it repeats whenever that changes. It replaces the server's earlier one.
package struct Introductions: WirePayload, Equatable {
    /// The Node that the lookup in PATHS means.
    package struct Resolution: Sendable, Equatable {
        package let lookup: String
        package let name: String
        package let address: NodeAddress
        /// Whether the Node has a client, and so can be introduced.
        package let isWorker: Bool
        /// Nil if none of them has been busy.
        package var legs: RemoteLegs?

        package init(lookup: String, name: String, address: NodeAddress, isWorker: Bool) {
            self.lookup = lookup
            self.name = name
            self.address = address
            self.isWorker = isWorker
        }
    }

    package static let frameType: FrameType = .introductions
    /// The workers of its site that a worker is introduced to without asking.
    package static let neighbourLimit: Int = 32

    /// Whether the cluster allows this client direct links.
    package let isEnabled: Bool
    package let workers: [Introduction]
    /// The cluster settings have these preferences.
    package var networks = NetworkPreferences()
    /// The port from which the server sees the client's link come; 0 if it does not say.
    package var observedPort: UInt16 = 0
    package var resolution: Resolution?

    package init(isEnabled: Bool, workers: [Introduction] = []) {
        self.isEnabled = isEnabled
        self.workers = Array(workers.prefix(Limits.paths + Self.neighbourLimit + 1))
    }

    package func write(into buffer: inout ByteBuffer) {
        let locators: [Locator] = self.workers.compactMap(\.locator)
        let hasExtensions: Bool = locators.contains(where: \.hasExtension)
        let hasDetails: Bool = !self.networks.isEmpty || self.observedPort != 0 || self.resolution != nil
        buffer.writeInteger(UInt8(flags: self.isEnabled, hasExtensions, hasDetails, self.resolution != nil))
        buffer.writeInteger(UInt16(self.workers.count))
        for worker in self.workers { worker.write(into: &buffer) }
        for locator in locators where hasExtensions { locator.writeExtension(into: &buffer) }
        guard hasDetails else { return }
        buffer.writeInteger(self.observedPort)
        for networks in [self.networks.preferred, self.networks.avoided] { buffer.writeWireHosts(networks.map(\.description)) }
        guard let resolution else { return }
        for name in [resolution.lookup, resolution.name] { buffer.writeWireName(name) }
        buffer.writeMultipleIntegers(resolution.address.number, UInt8(flags: resolution.isWorker, resolution.legs != nil))
        resolution.legs?.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let flags: UInt8 = try buffer.readWire(UInt8.self, "flags")
        var workers: [Introduction] = []
        for _ in 0..<(try buffer.readWireCount("introductions")) { workers.append(try Introduction(reading: &buffer)) }
        for index in workers.indices where flags & 2 != 0 { try workers[index].locator?.readExtension(from: &buffer) }
        self.init(isEnabled: flags & 1 != 0, workers: workers)
        guard flags & 4 != 0 else { return }
        self.observedPort = try buffer.readWire(UInt16.self, "observed port")
        let preferred: [String] = try buffer.readWireHosts("networks")
        let avoided: [String] = try buffer.readWireHosts("networks")
        self.networks = NetworkPreferences(preferred: preferred.compactMap { CIDR($0) }, avoided: avoided.compactMap { CIDR($0) })
        guard flags & 8 != 0 else { return }
        let lookup: String = try buffer.readWireName("lookup")
        let name: String = try buffer.readWireName("Node")
        let address: NodeAddress = try buffer.readNodeAddress("node address")
        let nodeFlags: UInt8 = try buffer.readWire(UInt8.self, "flags")
        self.resolution = Resolution(lookup: lookup, name: name, address: address, isWorker: nodeFlags & 1 != 0)
        if nodeFlags & 2 != 0 { self.resolution?.legs = try RemoteLegs(reading: &buffer) }
    }
}
