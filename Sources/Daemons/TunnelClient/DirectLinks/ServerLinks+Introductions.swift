import AdminModel
import Daemon
import TunnelTransport
import TunnelWire

extension ServerLinks: DirectLinks.Servers {
    var hasIntroducer: Bool { self.connections.contains { $0.isUp && $0.introductions != nil } }

    /// A session without a link gets the latest when it resumes.
    func send(_ report: PathReport) {
        for connection in self.connections where connection.isUp {
            connection.session?.send(.paths(report))
        }
    }

    var links: [(session: SessionDriver, observedPort: UInt16)] {
        self.connections.filter(\.isUp).compactMap { connection in
            connection.session.map { ($0, connection.introductions?.observedPort ?? 0) }
        }
    }

    func introductionsChanged() {
        if !self.isStopped { self.direct?.apply(self.connections.compactMap(\.introductions)) }
    }
}

extension ServerLinks {
    /// The measurements of the links with the servers, in both directions.
    var paths: [PathRow] {
        self.connections.flatMap { connection -> [PathRow] in
            guard let session = connection.session, let server = connection.peer?.name else { return [] }
            return PathRow.both(session.measurements, of: self.settings.name, with: server)
        }
    }
}
