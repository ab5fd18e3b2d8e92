// The causes that tools act on. They are told by their text, which is the same in every released version.

extension ExposureStatus {
    /// The cluster has no leader to assign its dynamic port.
    package var awaitsPort: Bool { self.reason?.contains("waiting for the cluster leader") == true }

    /// Its fixed port is another exposure's, or is reserved for one.
    package var isPortTaken: Bool {
        [" belongs to exposure ", " is reserved for client "].contains { self.reason?.contains($0) == true }
    }
}

extension ForwardStatus {
    package var cannotListen: Bool { self.reason?.hasPrefix("cannot listen") == true }
}
