import Addresses
import ClusterAPI
import Foundation
import ServerFiles
import Settings
import Support
import Testing
import TunnelWire

@testable import TunnelServer

/// The protocol and the address of mapped ports.
@Suite struct PortListenerTests {
    private var table = PortTable()
    private let udp = ListenPort(20_053, isUDP: true)

    private mutating func register(_ client: String, _ listener: ListenerOptions?, at server: String = "a") {
        let id = WireID(high: 1, low: 1)
        let record = listener.map {
            let exposure = ExposureRecord(name: "dns", port: .fixed(20_053, claimedAt: 1), isHealthy: true, listener: $0)
            return ClientRecord(installation: id, instance: id, address: "", since: 0, exposures: [exposure])
        }
        self.table.set(PortTable.Source(server: server, client: client), record, now: Instant(nanoseconds: 0), time: 1)
    }

    @Test mutating func tcpAndUDPPortsOfOneNumberAreUnrelated() {
        self.register("w1", ListenerOptions(isUDP: true))
        #expect(self.table.listener(on: 20_053) == nil)
        self.register("w2", ListenerOptions())
        #expect(
            self.table.listener(on: self.udp)?.holder?.client == "w1" && self.table.listener(on: 20_053)?.holder?.client == "w2")
        let conflict = self.table.conflict(on: self.udp, for: PortHolder(client: "w2", exposure: "x"))
        #expect(conflict == "port 20053/udp belongs to exposure dns of client w1")
    }

    @Test mutating func releasingANumberFreesThePortThatIsNotInUse() {
        self.register("w1", ListenerOptions(isUDP: true))
        self.register("w2", ListenerOptions())
        self.register("w1", nil)
        #expect(self.table.release(number: 20_053, time: 2) == .released(client: "w1"))
        #expect(self.table.release(number: 20_053, time: 3) == .inUse(PortHolder(client: "w2", exposure: "dns")))
    }

    @Test mutating func theAddressHoldsWhileServersDisagreeAndWhileThePortLingers() {
        self.register("w1", ListenerOptions(), at: "a")
        self.register("w1", ListenerOptions(), at: "b")
        _ = self.table.takeChanged()
        self.register("w1", ListenerOptions(bind: "10.0.0.1"), at: "b")
        #expect(self.table.takeChanged() == [20_053] && self.table.listener(on: 20_053)?.bind == "10.0.0.1")
        self.register("w1", nil, at: "a")
        self.register("w1", nil, at: "b")
        #expect(self.table.listener(on: 20_053)?.bind == "10.0.0.1")
    }

    @Test mutating func anEarlierDynamicPortIsClosed() {
        let grant = MappedPort(port: 21_000, client: "w1", installation: WireID(high: 1, low: 1), exposure: "dns", token: .zero)
        self.table.assign([grant])
        #expect(self.table.listener(on: 21_000) != nil)
        self.register("w1", ListenerOptions(bind: "127.0.0.1"))
        #expect(self.table.listener(on: 21_000) == nil)
    }

    @Test func onlyListedAddressesAreAllowed() {
        var settings = MappedPortSettings()
        settings.allowBind = [IPAddress("0:0::0")].compactMap(\.self)
        let policy = BindPolicy(settings)
        #expect([nil, "127.0.0.1", "::"].allSatisfy { policy.access(to: $0).isAllowed })
        #expect(
            policy.access(to: "0.0.0.0") == .refused("bind address 0.0.0.0 is not allowed: add it to server.exposures.allow_bind")
        )
    }

    @Test func aHandoffKeepsThePortWithItsOptions() throws {
        let declaration = ExposureDeclaration(name: "a", mappedPort: 53, isHealthy: true, listener: ListenerOptions(isUDP: true))
        let frozen = try JSONDecoder().decode(
            FrozenClient.Exposure.self, from: JSONEncoder().encode(FrozenClient.Exposure(declaration)))
        #expect(frozen.mappedPort == nil && frozen.declaration == declaration)
    }

    @Test func aStoredReservationWithoutAProtocolIsTCP() throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        let file = ReservationFile(directory: directory.path)
        let entry = #"{"client": "w1", "port": 20053, "claimed_at": 1, "updated_at": 1, "released": false}"#
        try Data(#"{"version": 1, "reservations": [\#(entry)]}"#.utf8).write(to: URL(filePath: file.path))
        var records = try file.load()
        records["w1"]?.ports.append(PortReservation(port: self.udp, claimedAt: 1, updatedAt: 1))
        try file.save(records)
        #expect(try file.load()["w1"]?.ports.map(\.port) == [20_053, self.udp])
    }
}
