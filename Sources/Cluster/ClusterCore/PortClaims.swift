import ClusterAPI
import TunnelWire

/// A dynamic port from when a server was standalone; the leader assigns it to the same exposure again.
struct CarriedPort: Hashable, Sendable {
    var port: UInt16
    var holder: GrantHolder
}

/// An index of the TCP ports in all registrations and reservations of the cluster.
struct PortClaims: Sendable {
    private struct Entry: Hashable, Sendable {
        var owner: ServerName
        var key: RegistryKey
    }

    private struct Claim: Equatable, Sendable {
        var ports: [UInt16] = []
        var picked: [GrantHolder] = []
        var carried: [CarriedPort] = []
    }

    /// How many registrations and reservations name each fixed port. The leader never assigns these.
    private(set) var ports: [UInt16: Int] = [:]
    /// How many registrations have each exposure with a dynamic port. The leader does not reclaim these ports.
    private(set) var picked: [GrantHolder: Int] = [:]
    /// How many servers know of each dynamic port that predates this cluster.
    private(set) var carried: [CarriedPort: Int] = [:]
    private var claims: [Entry: Claim] = [:]

    mutating func set(_ owner: ServerName, _ key: RegistryKey, _ record: RegistryRecord?) {
        guard key.kind == .client || key.kind == .reservations else { return }
        let entry = Entry(owner: owner, key: key)
        var wanted = Claim()
        if case .client(let client) = record {
            for exposure in client.exposures where !exposure.listener.isUDP {
                switch exposure.port {
                case .none: break
                case .fixed(let port, _): wanted.ports.append(port)
                case .assigned: wanted.picked.append(GrantHolder(client: key.name, exposure: exposure.name))
                }
            }
        }
        if case .reservations(let reservations) = record {
            for reservation in reservations.ports where !reservation.isReleased && !reservation.port.isUDP {
                if let exposure = reservation.pickedFor {
                    let holder = GrantHolder(client: key.name, exposure: exposure)
                    wanted.carried.append(CarriedPort(port: reservation.port.number, holder: holder))
                } else {
                    wanted.ports.append(reservation.port.number)
                }
            }
        }
        let before = self.claims[entry] ?? Claim()
        guard wanted != before else { return }
        self.claims[entry] = wanted == Claim() ? nil : wanted
        Self.count(wanted.ports, insteadOf: before.ports, in: &self.ports)
        Self.count(wanted.picked, insteadOf: before.picked, in: &self.picked)
        Self.count(wanted.carried, insteadOf: before.carried, in: &self.carried)
    }

    private static func count<Item: Hashable>(_ items: [Item], insteadOf before: [Item], in counts: inout [Item: Int]) {
        for item in items { counts[item, default: 0] += 1 }
        for item in before {
            let count = (counts[item] ?? 0) - 1
            counts[item] = count > 0 ? count : nil
        }
    }
}
