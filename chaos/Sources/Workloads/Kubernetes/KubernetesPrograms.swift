import Foundation

/// The paths of the programs that a real control plane needs.
package struct KubernetesPrograms: Sendable, Equatable {
    package var apiserver: String
    package var etcd: String
    package var kubectl: String
    package var openssl: String

    package enum Found: Sendable, Equatable {
        case all(KubernetesPrograms)
        case missing([String])

        /// A message for the operator if any is missing.
        package var remark: String? {
            guard case .missing(let names) = self else { return nil }
            let verb = names.count == 1 ? "is" : "are"
            return "\(names.joined(separator: ", ")) \(verb) not on the PATH: only the built-in stand-in apiserver is used"
        }
    }

    /// - Parameter path: a list of directories, as in `PATH`.
    package static func find(
        path: String, isProgram: (String) -> Bool = { FileManager.default.isExecutableFile(atPath: $0) }
    ) -> Found {
        let folders = path.split(separator: ":").filter { $0.hasPrefix("/") }
        var missing: [String] = []
        func program(_ name: String) -> String {
            if let found = folders.map({ "\($0)/\(name)" }).first(where: isProgram) { return found }
            missing.append(name)
            return ""
        }
        let programs = KubernetesPrograms(
            apiserver: program("kube-apiserver"), etcd: program("etcd"), kubectl: program("kubectl"), openssl: program("openssl"))
        return missing.isEmpty ? .all(programs) : .missing(missing)
    }

    package static func find() -> Found { self.find(path: ProcessInfo.processInfo.environment["PATH"] ?? "") }
}
