import NIOCore
import TunnelSession
import TunnelWire

/// A session and the local connections of its streams, as handed to the next process.
package struct FrozenDriver: Sendable {
    package var session: FrozenSession
    /// One for each stream of the session, sorted by id.
    package var connections: [FrozenConnection]

    package init(session: FrozenSession, connections: [FrozenConnection]) {
        self.session = session
        self.connections = connections
    }
}

/// The state of a stream that is kept outside its session.
package struct FrozenConnection: Sendable {
    /// 0 if the connection has no stream yet.
    package var id: StreamID
    package var open: Open
    package var isOpenedHere: Bool
    package var isOpen: Bool
    package var age: Duration
    /// Nil if the peer's OPEN is still unanswered: the next process must dial the target.
    package var socket: FrozenSocket?
}

extension FrozenDriver {
    /// Drops the sockets that cannot be handed over and whose descriptors are closed. The next process does not find them and
    /// resets their streams.
    package mutating func drop(where isLost: (FrozenSocket) -> Bool) {
        for index in self.connections.indices {
            guard let socket = self.connections[index].socket, isLost(socket) else { continue }
            self.connections[index].socket?.descriptor = -1
            self.connections[index].socket?.unsent = ByteBuffer()
            self.connections[index].socket?.unread = ByteBuffer()
        }
    }
}
