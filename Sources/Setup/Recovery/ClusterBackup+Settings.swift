import Addresses
import FoundationEssentials
import Provisioning
import ServerFiles
import Settings
import TunnelWire

/// The backup as a machine's files, so that its configuration can be read without a restore.
extension ClusterBackup: FileAccess {
    package func read(_ path: String, limit: Int) throws(FileError) -> FileContents {
        let standardized: String = URL(filePath: path).standardized.path
        guard let file = self.files.first(where: { $0.path == standardized }) else { throw .missing }
        guard file.contents.count <= limit else { throw .tooLarge(limit: limit) }
        return FileContents(
            bytes: Array(file.contents), mode: file.mode, isAssignedToGroup: file.owner == "root" && file.group != "root")
    }

    package func exists(_ path: String) -> Bool {
        (self.files + (self.directories ?? [])).contains { $0.path == path || $0.path.hasPrefix(path + "/") }
    }

    package func names(in directory: String) -> [String] {
        self.files.map(\.path).filter { ControllerFiles.parent(of: $0) == directory }.map {
            String($0.dropFirst(directory.count + 1))
        }
    }

    /// The settings that a server would run with if the machine had no other files.
    func settings(on machine: Machine, in environment: ConfigEnvironment) throws(SettingsError) -> ServerSettings {
        var environment: ConfigEnvironment = environment
        environment.files = self
        return try SettingsLoader.loadServer(path: machine.configuration(of: .server), in: environment).settings
    }

    /// What the setup commands would find on the machine after a restore.
    func installation(on machine: Machine) throws -> Installation {
        var found = Installation(.server, on: machine)
        found.configuration = self.text(at: found.configurationPath)
        found.record = try self.text(at: machine.record(of: .server)).map {
            try JSONDecoder().decode(SetupRecord.self, from: Data($0.utf8))
        }
        for path in try DropIns.paths(of: found.configurationPath, in: self) { found.dropIns[path] = self.text(at: path) }
        return found
    }

    /// Where the other controllers were.
    var peers: [ServerName: KnownPeers.Addresses] {
        let path: String = KnownPeers.path(in: self.stateDirectory)
        return self.files.first { $0.path == path }.map { KnownPeers.decode($0.contents).servers } ?? [:]
    }
}
