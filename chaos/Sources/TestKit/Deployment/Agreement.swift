import AdminModel

/// Compares what the servers of a cluster report.
package enum Agreement {
    /// The leader, if all of `servers` name the same one in the same term, it is the only one among them that claims the role,
    /// and each sees all the others as alive. Nil otherwise, or if a status is missing.
    package static func leader(of statuses: [ServerStatus], servers: [String]) -> String? {
        guard Set(statuses.map(\.name)) == Set(servers), Set(statuses.map(\.leader)).count == 1,
            Set(statuses.map(\.term)).count == 1, let leader = statuses.first?.leader,
            statuses.filter({ $0.role == .leader }).map(\.name) == [leader]
        else { return nil }
        let areAllAlive = statuses.allSatisfy { status in
            Set(status.peers.filter { $0.state == .alive }.map(\.name)).isSuperset(of: Set(servers).subtracting([status.name]))
        }
        return areAllAlive ? leader : nil
    }

    /// The state that is equal on all servers of a converged cluster. It omits streams, bytes and round-trip times, which only
    /// the server that holds a session knows.
    package struct Registry: Equatable, Sendable {
        package struct Client: Equatable, Sendable {
            package var name: String
            package var instance: String
            package var servers: [String]
            package var exposures: [String]
        }

        package var voters: [String]
        package var clients: [Client]
        package var exposures: [ExposureRow]

        package init(voters: [String], clients: [ClientRow], exposures: [ExposureRow]) {
            self.voters = voters.sorted()
            self.clients = clients.sorted { $0.name < $1.name }.map {
                Client(name: $0.name, instance: $0.instance, servers: $0.servers.sorted(), exposures: $0.exposures.sorted())
            }
            self.exposures = exposures.sorted { ($0.client, $0.name) < ($1.client, $1.name) }
        }
    }

    /// The ports that are assigned to more than one exposure.
    package static func doubled(_ exposures: [ExposureRow]) -> [Int] {
        let ports = exposures.compactMap(\.port)
        return Set(ports.filter { port in ports.count { $0 == port } > 1 }).sorted()
    }
}
