import AdminModel
import ClusterAPI
import Support
import TunnelWire

/// Lists the clients of the cluster, sorted by name.
///
/// Names are selected first, and only the rows of the requested page are built, so that a page of a large fleet takes little time
/// from the event loops.
struct ClientListing {
    /// Identifies a row: a name has one for its holder, wherever that is linked, and one for each backup on this server.
    private struct Key: Hashable {
        let name: String
        let backup: String?

        init(name: String) {
            self.name = name
            self.backup = nil
        }

        init(_ session: ClientSession) {
            self.name = session.name
            self.backup = session.holdsName ? nil : session.instance.description
        }

        func precedes(_ other: Key) -> Bool {
            self.name == other.name ? self.backup ?? "" < other.backup ?? "" : self.name < other.name
        }
    }

    let directory: ClusterDirectory
    let routing: ClusterMap
    let loops: PerLoop<ServerLoop>

    func page(_ query: ListQuery) async -> Page<ClientRow> {
        let elsewhere = self.directory.registrations
        let keys = query.slice(await self.keys(matching: query, elsewhere))
        let own = await self.ownRows(named: Set(keys.rows.map(\.name)))
        let rows = keys.rows.compactMap { key in
            key.backup == nil ? self.holder(key.name, own[key], elsewhere[key.name] ?? [:]) : own[key]
        }
        return Page(rows: rows, total: keys.total)
    }

    private func keys(matching query: ListQuery, _ elsewhere: [String: [ServerName: ClientRecord]]) async -> [Key] {
        let server = self.directory.name
        let own = await self.loops.map { loop in
            loop.sessions.unordered.filter { query.matches($0.filterFields + [server]) }.map(Key.init)
        }
        var keys = Set(own.joined())
        for (name, records) in elsewhere
        where query.matches([name] + records.flatMap { [$0, $1.address] + $1.exposures.map(\.name) }) {
            keys.insert(Key(name: name))
        }
        return keys.sorted { $0.precedes($1) }
    }

    private func ownRows(named names: Set<String>) async -> [Key: ClientRow] {
        let server = self.directory.name
        let rows = await self.loops.map { loop in
            names.flatMap(loop.sessions.all(named:)).map { (Key($0), ClientRow($0, server: server)) }
        }
        return Dictionary(rows.joined()) { first, _ in first }
    }

    /// Nil if its last session has ended since it was selected.
    private func holder(_ name: String, _ own: ClientRow?, _ records: [ServerName: ClientRecord]) -> ClientRow? {
        let youngest = records.values.max { $0.since < $1.since }
        guard var row = own ?? youngest.map({ ClientRow(name, $0, servers: []) }) else { return nil }
        row.servers = (row.servers + records.keys).sorted()
        row.node = ClientRow.Node(name, self.routing)
        return row
    }
}

extension ClientRow.Node {
    /// Nil unless a Node is reached through this client.
    init?(_ client: String, _ routing: ClusterMap) {
        guard routing.isTunnelled(client), let node = routing.watcher?.withView({ $0.node(named: client) }) ?? nil else {
            return nil
        }
        self.init(addresses: node.addresses.map { "\($0)" }, podCidrs: node.podCIDRs.map { "\($0)" })
    }
}

extension ClientSession {
    fileprivate var filterFields: [String?] {
        [self.name, self.address, self.software, self.driver.isAttached ? nil : "waiting", self.holdsName ? nil : "backup"]
            + (self.registration?.entries.map(\.declaration.name) ?? [])
    }
}

extension ClientRow {
    init(_ session: ClientSession, server: String) {
        let state = session.driver.snapshot()
        self.init(
            name: session.name, instance: session.instance.description, addr: session.address, servers: [server],
            since: session.since, streams: state.streams, exposures: session.registration?.entries.map(\.declaration.name) ?? [],
            version: Version.parts(of: session.software).version, linked: state.isAttached,
            rttSeconds: state.roundTrip?.inSeconds, resumes: state.resumes,
            replayBytes: state.replayBytes, bytesIn: Int(clamping: state.bytesReceived), bytesOut: Int(clamping: state.bytesSent))
        self.backup = session.holdsName ? nil : true
    }
}
