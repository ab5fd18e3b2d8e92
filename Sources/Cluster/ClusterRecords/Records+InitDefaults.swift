import ClusterAPI
import Identity

extension InitDefault {
    package var recordKey: String { "init/\(self.rawValue)" }
}

extension Records {
    /// What applies while the cluster settings lack its key.
    package func isOn(byDefault choice: InitDefault) -> Bool { self[choice.recordKey] != nil }
}

extension RecordTransaction {
    package mutating func turnOn(byDefault choice: InitDefault) { self.write(choice.recordKey, [1]) }
}
