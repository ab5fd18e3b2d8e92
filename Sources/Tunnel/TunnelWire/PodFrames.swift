import NIOCore

/// A destination of the pod network, and the Node that has it.
package struct PodRoute: Sendable, Equatable {
    /// A podCIDR, or the `address:port` of a kubelet.
    package var destination: String
    package var node: String
    /// The Node's site label; empty without one.
    package var site: String
    package var isTunnelled: Bool

    package init(destination: String, node: String, site: String = "", isTunnelled: Bool) {
        self.destination = destination
        self.node = node
        self.site = site
        self.isTunnelled = isTunnelled
    }

    /// Whether the CNI, and not the tunnel, connects the two Nodes.
    package func sharesNetwork(with other: PodRoute) -> Bool {
        let isSameSite: Bool = !self.site.isEmpty && self.site == other.site
        let isNeitherTunnelled: Bool = !self.isTunnelled && !other.isTunnelled
        return self.node == other.node || isSameSite || isNeitherTunnelled
    }
}

/// PODS_QUERY: the version of a server's pod routes that the client has. The server sends one PODS once it has another.
package struct PodsVersion: WirePayload, Equatable {
    package static let frameType = FrameType.podsQuery

    /// Identifies a history of changes; 0 stands for none.
    package var epoch: UInt64
    /// The number of the last change.
    package var change: UInt64

    package init(epoch: UInt64 = 0, change: UInt64 = 0) {
        self.epoch = epoch
        self.change = change
    }

    package func write(into buffer: inout ByteBuffer) { buffer.writeMultipleIntegers(self.epoch, self.change) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(epoch: try buffer.readWire(UInt64.self, "epoch"), change: try buffer.readWire(UInt64.self, "change"))
    }
}

/// PODS: the changes from one version of the pod routes to another. If the epochs differ, they start from an empty table.
package struct PodsUpdate: WirePayload, Equatable {
    package static let frameType = FrameType.pods

    package var from: PodsVersion
    package var to: PodsVersion
    /// Whether `to` is the server's latest version.
    package var isComplete: Bool
    package var routes: [PodRoute]
    /// The destinations that no longer have a route.
    package var withdrawn: [String]

    package init(from: PodsVersion, to: PodsVersion, isComplete: Bool, routes: [PodRoute] = [], withdrawn: [String] = []) {
        self.from = from
        self.to = to
        self.isComplete = isComplete
        self.routes = routes
        self.withdrawn = withdrawn
    }

    package func write(into buffer: inout ByteBuffer) {
        self.from.write(into: &buffer)
        self.to.write(into: &buffer)
        buffer.writeMultipleIntegers(UInt8(self.isComplete ? 1 : 0), UInt16(self.routes.count))
        for route in self.routes {
            buffer.writeWireName(route.destination)
            buffer.writeWireName(route.node)
            buffer.writeWireText(route.site)
            buffer.writeInteger(UInt8(route.isTunnelled ? 1 : 0))
        }
        buffer.writeWireHosts(self.withdrawn)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(
            from: try PodsVersion(reading: &buffer), to: try PodsVersion(reading: &buffer),
            isComplete: try buffer.readWire(UInt8.self, "update flags") & 1 != 0)
        for _ in 0..<(try buffer.readWireCount("pod routes")) {
            self.routes.append(
                PodRoute(
                    destination: try buffer.readWireHost("destination"), node: try buffer.readWireHost("node"),
                    site: try buffer.readWireText("site"), isTunnelled: try buffer.readWire(UInt8.self, "route flags") & 1 != 0))
        }
        self.withdrawn = try buffer.readWireHosts("withdrawn routes")
    }
}
