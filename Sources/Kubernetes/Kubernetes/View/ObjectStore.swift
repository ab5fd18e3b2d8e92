import Addresses

/// The lookups that are kept beside the objects of one collection.
package protocol ObjectIndex: Sendable {
    associatedtype Object: APIObject
    init()
    mutating func add(_ object: Object)
    mutating func remove(_ object: Object)
}

/// The objects of one collection by key, with their index.
package struct ObjectStore<Index: ObjectIndex>: Sendable {
    package private(set) var objects: [String: Index.Object] = [:]
    package private(set) var index = Index()
    /// Whether a whole list has been loaded.
    package private(set) var isLoaded = false

    package init() {}

    package init(_ objects: [Index.Object]) {
        self.objects.reserveCapacity(objects.count)
        for object in objects { self.set(object.key, to: object) }
        self.isLoaded = true
    }

    /// Returns whether anything that is kept has changed. Most updates of a Node change nothing of it.
    @discardableResult
    package mutating func set(_ key: String, to object: Index.Object?) -> Bool {
        let old = self.objects[key]
        guard old != object else { return false }
        if let old { self.index.remove(old) }
        if let object { self.index.add(object) }
        self.objects[key] = object
        return true
    }
}

package struct NodeIndex: ObjectIndex {
    var byAddress = MultiMap<Host>()
    var byPodCIDR = PrefixTable()

    package init() {}

    package mutating func add(_ node: Node) {
        for host in node.addresses { self.byAddress.insert(node.name, at: host) }
        for range in node.podCIDRs { self.byPodCIDR.insert(node.name, at: range) }
    }

    package mutating func remove(_ node: Node) {
        for host in node.addresses { self.byAddress.remove(node.name, at: host) }
        for range in node.podCIDRs { self.byPodCIDR.remove(node.name, at: range) }
    }
}

package struct ServiceIndex: ObjectIndex {
    var byClusterIP = MultiMap<IPAddress>()
    var byExternalName = MultiMap<Host>()

    package init() {}

    package mutating func add(_ service: KubernetesService) {
        for address in service.clusterIPs { self.byClusterIP.insert(service.key, at: address) }
        if let host = service.externalName { self.byExternalName.insert(service.key, at: host) }
    }

    package mutating func remove(_ service: KubernetesService) {
        for address in service.clusterIPs { self.byClusterIP.remove(service.key, at: address) }
        if let host = service.externalName { self.byExternalName.remove(service.key, at: host) }
    }
}

package struct EndpointIndex: ObjectIndex {
    var byService = MultiMap<String>()
    var nodesByAddress = MultiMap<IPAddress>()

    package init() {}

    package mutating func add(_ slice: EndpointSlice) {
        self.byService.insert(slice.key, at: slice.service)
        for endpoint in slice.endpoints {
            if let node = endpoint.node { self.nodesByAddress.insert(node, at: endpoint.address) }
        }
    }

    package mutating func remove(_ slice: EndpointSlice) {
        self.byService.remove(slice.key, at: slice.service)
        for endpoint in slice.endpoints {
            if let node = endpoint.node { self.nodesByAddress.remove(node, at: endpoint.address) }
        }
    }
}

/// There is only one `cluster-info`.
package struct NoIndex: ObjectIndex {
    package init() {}
    package func add(_ info: ClusterInfo) {}
    package func remove(_ info: ClusterInfo) {}
}
