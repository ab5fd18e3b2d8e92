extension ServiceManager {
    /// The most descriptors that one message on a Unix socket carries (SCM_MAX_FD of Linux).
    static let descriptorsInMessage = 253

    /// Puts copies of descriptors into systemd's file descriptor store, for the unit's next process (``ListenDescriptors``).
    /// Returns once systemd has them, so the caller may then close its own.
    ///
    /// systemd silently drops descriptors beyond `FileDescriptorStoreMax=` and duplicates of the same file, so the next process
    /// must count what it receives.
    ///
    /// - Parameters:
    ///   - name: 1 to 255 printable ASCII characters without `:`. Several calls may use one name. It is repeated in an
    ///     environment variable for each descriptor, so keep it short if there are many.
    ///   - poll: whether systemd drops descriptors that hang up or fail while stored. Pass false for connections, whose last
    ///     bytes must still be read.
    ///   - timeout: for the whole operation.
    @discardableResult
    package func store(
        _ descriptors: [CInt], name: String, poll: Bool = false, timeout: Duration
    ) throws(SystemdError) -> Bool {
        try Self.check(name: name)
        var isTold = false
        var rest = descriptors[...]
        while !rest.isEmpty {
            isTold = try self.send(.store(name: name, poll: poll), descriptors: Array(rest.prefix(Self.descriptorsInMessage)))
            guard isTold else { return false }
            rest = rest.dropFirst(Self.descriptorsInMessage)
        }
        guard isTold else { return false }
        return try self.barrier(timeout: timeout)
    }

    /// Makes systemd close all descriptors stored under `name`, and waits until it has.
    @discardableResult
    package func remove(name: String, timeout: Duration) throws(SystemdError) -> Bool {
        try Self.check(name: name)
        guard try self.send(.remove(name: name)) else { return false }
        return try self.barrier(timeout: timeout)
    }

    /// systemd ignores an invalid name and uses `stored` instead, where the next process would not find the descriptors.
    private static func check(name: String) throws(SystemdError) {
        let isUsable = name.utf8.allSatisfy { (0x20...0x7E).contains($0) && $0 != UInt8(ascii: ":") }
        guard isUsable, (1...255).contains(name.utf8.count) else { throw .unusableName(name) }
    }
}
