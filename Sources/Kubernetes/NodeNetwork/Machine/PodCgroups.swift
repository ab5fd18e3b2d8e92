import Glibc

/// Tells the cgroups of pods from all others. Every method blocks.
struct PodCgroups: Sendable {
    /// The unified hierarchy, and its place on a machine that also has cgroup v1.
    private static let mounts: [String] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"]
    /// For the kubelet's two cgroup drivers, by default and with `cgroupRoot: /kubelet`. Only root can make these.
    private static let tops: [String] = ["kubepods.slice", "kubepods", "kubelet.slice", "kubelet"]
    /// A container may make cgroups of its own.
    private static let depthLimit: Int = 8
    private static let countLimit: Int = 20_000

    /// By ID. The kernel never reuses one, so the directories are read only when a socket has a new cgroup.
    private var isPod: [UInt64: Bool] = [:]

    mutating func pods(among cgroups: Set<UInt64>) -> Set<UInt64> {
        if !cgroups.isSubset(of: self.isPod.keys) {
            let all: Set<UInt64> = Self.read()
            self.isPod = Dictionary(uniqueKeysWithValues: cgroups.map { ($0, all.contains($0)) })
        }
        return cgroups.filter { self.isPod[$0, default: false] }
    }

    /// Whether it is named after the UUID of a pod from the API. A static pod, such as kubeadm's etcd, has a hash instead.
    static func isPodsName(_ name: String) -> Bool {
        name.wholeMatch(of: /(.*-)?pod[0-9a-f]{8}([-_][0-9a-f]{4}){3}[-_][0-9a-f]{12}(\.slice)?/) != nil
    }

    private static func read() -> Set<UInt64> {
        var found = Set<UInt64>()
        var visited: Int = 0
        func walk(_ path: String, depth: Int, isInPod: Bool) {
            guard depth < Self.depthLimit, visited < Self.countLimit, let directory = opendir(path) else { return }
            defer { closedir(directory) }
            visited += 1
            while let entry = readdir(directory) {
                guard entry.pointee.d_type == DT_DIR else { continue }
                let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
                let name = String(cString: start.assumingMemoryBound(to: CChar.self))
                guard name != ".", name != ".." else { continue }
                let isPod: Bool = isInPod || Self.isPodsName(name)
                if isPod { found.insert(UInt64(entry.pointee.d_ino)) }
                walk("\(path)/\(name)", depth: depth + 1, isInPod: isPod)
            }
        }
        for mount in Self.mounts { for top in Self.tops { walk("\(mount)/\(top)", depth: 0, isInPod: false) } }
        return found
    }
}
