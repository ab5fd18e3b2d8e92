import AdminModel
import Glibc
import NIOCore
import Support

/// The connection on which a request arrived, for what only a Unix socket can do. Hummingbird's context does not keep it.
struct CallerSocket: Sendable {
    @TaskLocal static var current: CallerSocket?

    let channel: any Channel

    func caller() async throws -> AdminCaller {
        try await self.withDescriptor { socket in
            // struct ucred, which Swift does not import.
            var credentials: (pid: Int32, uid: UInt32, gid: UInt32) = (0, 0, 0)
            var size = socklen_t(MemoryLayout.size(ofValue: credentials))
            guard getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &credentials, &size) == 0 else { return nil }
            return AdminCaller(pid: credentials.pid, uid: credentials.uid)
        }
    }

    /// Passes a copy of `descriptor` with an interim response, so that the final one can take the usual way.
    func pass(_ descriptor: CInt) async throws {
        try await self.withDescriptor { socket -> Void? in
            DescriptorPassing.send(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8), with: descriptor, over: socket) ? () : nil
        }
    }

    private func withDescriptor<Value: Sendable>(_ body: @escaping @Sendable (CInt) -> Value?) async throws -> Value {
        // Fails if the caller has disconnected.
        let result = try? await self.channel.eventLoop.submit { [channel] in
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { body($0) } ?? nil
        }.get()
        guard let result else { throw AdminError(503, "the caller's connection is closed or full") }
        return result
    }
}
