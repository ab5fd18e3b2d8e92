import ClusterAPI
import Support
import TunnelTransport
import TunnelWire

/// The sessions of one event loop by client name: the driver of `NameArbiter`. Bound to the loop.
final class NameTable {
    private struct Entry {
        /// Oldest first, at most one for each installation.
        var sessions: [ClientSession] = []
        var arbiter = NameArbiter()

        var holder: ClientSession? { self.sessions.first(where: \.holdsName) }
    }

    /// How many sessions one name may have on a server, so that one credential cannot use up `limits.clients`.
    static let sessionsPerName = 8

    private let directory: ClusterDirectory
    private let environment: TransportEnvironment
    private var entries: [String: Entry] = [:]
    /// The names that `tick` has to review.
    private var contested: Set<String> = []

    init(directory: ClusterDirectory, environment: TransportEnvironment) {
        self.directory = directory
        self.environment = environment
    }

    /// Sorted by name.
    var all: [ClientSession] { self.entries.keys.sorted().flatMap(self.sessions(named:)) }

    /// Cheap enough to be called every second.
    var unordered: some Sequence<ClientSession> { self.entries.values.lazy.flatMap(\.sessions) }

    /// The holder comes last, so that ending the sessions in this order promotes none.
    func sessions(named name: String) -> [ClientSession] {
        let sessions = self.entries[name]?.sessions ?? []
        return sessions.count == 1 ? sessions : sessions.filter { !$0.holdsName } + sessions.filter(\.holdsName)
    }

    func holder(of name: String) -> ClientSession? { self.entries[name]?.holder }

    func add(_ session: ClientSession) { self.entries[session.name, default: Entry()].sessions.append(session) }

    /// Adds a session of the previous process, in the role that it had there.
    func add(thawed session: ClientSession) {
        self.add(session)
        guard !session.holdsName else { return }
        self.entries[session.name]?.arbiter.pause(now: self.environment.now)
        self.contested.insert(session.name)
    }

    /// False if the session was not in the table.
    @discardableResult
    func remove(_ session: ClientSession) -> Bool {
        guard let index = self.entries[session.name]?.sessions.firstIndex(where: { $0 === session }) else { return false }
        self.entries[session.name]?.sessions.remove(at: index)
        if self.sessions(named: session.name).isEmpty {
            self.entries[session.name] = nil
            self.contested.remove(session.name)
        }
        return true
    }

    /// A backup for this name is waiting on another server.
    func challenged(_ name: String) { self.entries[name]?.arbiter.challenged(now: self.environment.now) }

    /// Gives the name to the session that should hold it now.
    /// - Parameter linking: a session whose link is about to be attached.
    func review(_ name: String, linking: ClientSession? = nil) {
        guard var entry = self.entries[name] else { return }
        let elsewhere = self.directory.holders(of: name).map(\.record)
        let states = entry.sessions.map {
            NameArbiter.Session(
                installation: $0.installation, heldSince: $0.registration?.since,
                isResponsive: $0 === linking || $0.driver.isResponsive, isDraining: $0.isDraining)
        }
        let holder = entry.arbiter.holder(among: states, elsewhere: elsewhere, now: self.environment.now).map {
            entry.sessions[$0]
        }
        self.entries[name] = entry
        let others = entry.sessions.filter { $0 !== holder }
        if others.isEmpty, !entry.arbiter.isTiming { self.contested.remove(name) } else { self.contested.insert(name) }
        // The others first: this server publishes one record for a name.
        for session in others {
            session.yieldName(to: holder?.address ?? elsewhere.first { $0.installation != session.installation }?.address)
        }
        holder?.takeName()
        // Only a holder is challenged, so a restarted client's old session would now stay for the whole resume window.
        for session in others where session !== linking && !session.driver.isAttached && !session.driver.isEnded {
            if NameArbiter.isSuperseded(installation: session.installation, instance: session.instance, by: elsewhere) {
                session.driver.end(.closedHere(.superseded, "another instance of the client is linked to another server"))
            }
        }
    }

    /// To be called every second. Tells the holders' servers that a backup is waiting here, and lets timeouts expire.
    func tick() {
        for name in self.contested {
            self.review(name)
            let waiting = self.sessions(named: name).filter { !$0.holdsName && $0.driver.isResponsive && !$0.isDraining }
            for holder in self.directory.holders(of: name)
            where waiting.contains(where: { $0.installation != holder.record.installation }) {
                self.directory.challenge(holder, of: name)
            }
        }
    }
}
