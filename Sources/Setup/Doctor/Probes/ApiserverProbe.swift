import FoundationEssentials
import Glibc
import Kubernetes
import Yams

/// Looks at the running kube-apiserver through /proc. Unlike its manifest, that shows what it really uses and sees.
enum ApiserverProbe {
    /// Nil if no apiserver shares this network namespace, or if this user may not inspect it.
    static func facts(socket: String?) -> ApiserverFacts? {
        let pids = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).filter { Int($0) != nil }
        for process in pids.lazy.map({ "/proc/\($0)" }) where Self.isSameFile("\(process)/ns/net", "/proc/self/ns/net") {
            let arguments = MachineProbe.text(of: "\(process)/cmdline")?.split(separator: "\0").map(String.init) ?? []
            guard let flags = ApiserverFlags(arguments) else { continue }
            let owner = MachineProbe.text(of: "\(process)/status")?.firstMatch(of: /Uid:\s+\d+\s+(\d+)/).flatMap { Int($0.1) }
            let file = flags[ApiserverFlags.selector]
            return ApiserverFacts(
                selector: file.map { Self.selector(file: $0, root: "\(process)/root", socket: socket) } ?? .unset,
                userID: owner ?? 0,
                dialsByName: flags.dialsKubeletsByName)
        }
        return nil
    }

    /// - Parameter root: the apiserver's root directory, as seen from here.
    static func selector(file: String, root: String, socket: String?) -> ApiserverFacts.Selector {
        let document = MachineProbe.text(of: root + file).flatMap { try? Yams.compose(yaml: $0) }
        // `cluster` is what Kubernetes calls traffic to Nodes, pods and Services.
        let connection = document?["egressSelections"]?.array().first { $0["name"]?.string == "cluster" }?["connection"]
        guard connection?["proxyProtocol"]?.string == "HTTPConnect" else { return .unusable(file: file) }
        guard let path = connection?["transport"]?["uds"]?["udsName"]?.string else { return .tcp }
        let isOurs = socket.map { Self.isSameFile(root + path, $0) } ?? false
        // A pod keeps the directory that it mounted, even after that was deleted and created again.
        let isVisible: Bool = isOurs || (path != socket && access(root + path, F_OK) == 0)
        return .socket(path, isVisible: isVisible, isOurs: isOurs)
    }

    private static func isSameFile(_ one: String, _ other: String) -> Bool {
        var first = stat()
        var second = stat()
        return stat(one, &first) == 0 && stat(other, &second) == 0
            && (first.st_dev, first.st_ino) == (second.st_dev, second.st_ino)
    }
}
