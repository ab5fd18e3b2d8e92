import Foundation
import Kubernetes

/// Reads any bytes as the lines of a watch, and as a page of a list, of each kind of object.
package enum KubernetesCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        let lines: [Data] = input.split(separator: UInt8(ascii: "\n")).map { Data($0) }
        var view = KubernetesView()
        Self.apply(lines, to: &view.nodes)
        Self.apply(lines, to: &view.services)
        Self.apply(lines, to: &view.slices)
        Self.apply(lines, to: &view.clusterInfo)
        _ = view.apiserverAddresses(publicHosts: [])
        let nodes = Array(view.nodes.objects.values)
        for node in nodes { view.nodes.set(node.key, to: nil) }
        let isIndexed = nodes.flatMap(\.addresses).contains { !view.nodes(withAddress: $0).isEmpty }
        return isIndexed ? "a deleted Node is still found" : nil
    }

    private static func apply<Index>(_ lines: [Data], to store: inout ObjectStore<Index>) {
        for line in lines {
            for object in (try? JSONDecoder().decode(ListPage<Index.Object>.self, from: line))?.items ?? [] {
                store.set(object.key, to: object)
            }
            switch try? JSONDecoder().decode(WatchEvent<Index.Object>.self, from: line) {
            case .changed(let object, _): store.set(object.key, to: object)
            case .deleted(let object, _): store.set(object.key, to: nil)
            case .bookmark, .error, nil: break
            }
        }
    }
}
