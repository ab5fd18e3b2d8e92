import Yams

/// YAML that is edited as a tree and written in kubeadm's layout. An edit drops comments, as kubeadm does.
struct YAMLDocument: Sendable {
    private(set) var text: String

    /// Parsed on demand, because a `Node` is not `Sendable`. It is an empty mapping if the text is not YAML.
    var root: Node { (try? Yams.compose(yaml: self.text)) ?? .block([]) }

    /// Leaves the text untouched if `change` makes no difference.
    mutating func edit(_ change: (inout Node) -> Void) throws {
        var root = self.root
        change(&root)
        if root != self.root { self.text = try Yams.serialize(node: root, width: -1, allowUnicode: true) }
    }
}

extension Node {
    /// A mapping in block style, without the keys whose value is nil.
    static func block(_ pairs: [(String, Node?)]) -> Node {
        Node(pairs.compactMap { key, value in value.map { (Node(key), $0) } }, .implicit, .block)
    }

    /// The sequence under `key`. An empty one is the same as none.
    subscript(list key: String) -> [Node] {
        get { self[key]?.array() ?? [] }
        set { self.mapping?[key] = newValue.isEmpty ? nil : Node(newValue, .implicit, .block) }
    }

    /// The mapping under `key`, empty if there is none.
    subscript(section key: String) -> Node {
        get { self[key]?.mapping.map { Node($0.map { ($0.key, $0.value) }, .implicit, .block) } ?? .block([]) }
        set { self[key] = newValue }
    }
}
