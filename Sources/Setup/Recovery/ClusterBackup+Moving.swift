import FoundationEssentials
import Provisioning
import Support

extension ClusterBackup {
    /// For a machine with another `--root`, which the configuration spells out.
    package func moved(to machine: Machine) -> ClusterBackup {
        guard machine.root != self.root else { return self }
        let source = Machine(root: self.root, hostName: "", usesSystemd: false)
        let places: [String] = [
            source.configurationDirectory, source.path("/run/gotunnel"), self.stateDirectory, self.adminSocket,
        ]
        let known: [String] = (places + self.files.map(\.path)).filter { $0.hasPrefix(self.root + "/") }
        func move(_ text: String) -> String {
            var rest = text[...]
            var result = ""
            while let first = rest.first {
                let path: String? = first == "/" ? known.first(where: rest.hasPrefix) : nil
                result += path.map { machine.root + $0.dropFirst(self.root.count) } ?? String(first)
                rest = rest.dropFirst(path?.count ?? 1)
            }
            return result
        }
        var moved: ClusterBackup = self
        moved.root = machine.root
        moved.stateDirectory = move(self.stateDirectory)
        moved.adminSocket = move(self.adminSocket)
        let configuration: String = self.text(at: source.configuration(of: .server)) ?? ""
        moved.files = self.files.map { file in
            var file = file
            var text = String(decoding: file.contents, as: UTF8.self)
            if file.path == source.record(of: .server) {
                // Otherwise the configuration would count as edited.
                text = text.replacing(
                    SetupRecord.checksum(of: configuration), with: SetupRecord.checksum(of: move(configuration)))
                file.contents = Data(text.utf8)
            } else if file.path.hasPrefix(source.configurationDirectory), [".yaml", ".yml"].contains(where: file.path.hasSuffix) {
                file.contents = Data(move(text).utf8)
            }
            if known.contains(file.path) { file.path = machine.root + file.path.dropFirst(self.root.count) }
            return file
        }
        moved.directories = self.directories?.filter { $0.path.hasPrefix(self.root + "/") }.map { directory in
            var directory: File = directory
            directory.path = machine.root + directory.path.dropFirst(self.root.count)
            return directory
        }
        return moved
    }

    func text(at path: String) -> String? {
        self.files.first { $0.path == path }.flatMap { String(fileBytes: [UInt8]($0.contents)) }
    }
}
