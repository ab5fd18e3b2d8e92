import Addresses
import ClusterAPI
import ClusterRecords
import Identity
import Support
import Testing
import TunnelWire

@Suite struct RecordTransactionTests {
    private var records = Records()
    private var now = Timestamp(milliseconds: 1_000_000)
    private var voters: Set<String> = ["c1"]

    private static func key(_ number: UInt8) -> AuthenticationKey {
        AuthenticationKey(tokenID: "\(10_000_000 + Int(number))", revealed: Array(repeating: number, count: 32))
    }

    @discardableResult
    private mutating func commit<Value>(_ operation: (inout RecordTransaction) throws -> Value) rethrows -> Value {
        var transaction = RecordTransaction(self.records, voters: self.voters, now: self.now)
        defer {
            #expect(transaction.writes.count <= RecordLimits.transaction)
            for write in transaction.writes { self.records[write.key] = write.value }
        }
        return try operation(&transaction)
    }

    private mutating func invite(
        _ names: String, _ number: UInt8 = 1, role: MachineRole = .worker, uses: UInt32 = 1, replaces: Bool = false
    ) throws {
        let expires = Timestamp(milliseconds: self.now.milliseconds + 3_600_000)
        let terms = InvitationTerms(role: role, names: try NamePattern(names), expires: expires)
        try self.commit {
            try $0.invite(InvitationRecord(terms: terms, key: Self.key(number), usesLeft: uses, replaces: replaces))
        }
    }

    /// Nil on success. A refusal must change nothing.
    private mutating func join(_ name: String, by invitation: UInt8 = 1, credential: UInt8 = 100) -> String? {
        let before = self.records
        do {
            try self.commit { try $0.join(name, invitation: Self.key(invitation), credential: Self.key(credential)) }
            return nil
        } catch {
            #expect(self.records == before)
            return "\(error)".split(separator: ": ").first.map(String.init)
        }
    }

    private mutating func wait(hours: Int64) { self.now = Timestamp(milliseconds: self.now.milliseconds + hours * 3_600_000) }

    @Test mutating func bothTokensAreValidUntilAReplacementIsComplete() throws {
        try self.invite("w1")
        #expect(self.join("w1") == nil)
        try self.invite("w1", 2, replaces: true)
        try self.commit { try $0.join("w1", invitation: Self.key(2), credential: Self.key(101), keeping: Self.key(100).tokenID) }
        #expect(self.records.worker("w1")?.accepts(Self.key(100)) == true)
        #expect(self.records.worker("w1")?.accepts(Self.key(101)) == true)
        self.commit { $0.completeReplacement(of: "w1", by: Self.key(100)) }
        #expect(self.records.worker("w1")?.nextKey == Self.key(101), "the old token must not end the new one")
        self.commit { $0.completeReplacement(of: "w1", by: Self.key(101)) }
        #expect(self.records.worker("w1") == MachineRecord(key: Self.key(101), since: self.now))
    }

    @Test mutating func anEphemeralWorkerLeavesNoRecords() throws {
        var worker = MachineRecord(key: Self.key(100), since: self.now)
        worker.ephemeralSeconds = 60
        let range = try #require(CIDR("198.19.0.0/29"))
        try self.commit { try $0.importWorkers([ImportedWorker(name: "w1", record: worker, address: nil)]) }
        try self.commit { try $0.assignAddress(to: .worker("w1"), in: range) }
        self.commit { $0.leave("w1", credential: worker.key) }
        #expect(self.records.isEmpty)
    }

    @Test mutating func anEphemeralNameIsWaitedForAndThenTaken() throws {
        var worker = MachineRecord(key: Self.key(100), since: self.now)
        worker.ephemeralSeconds = 60
        self.records["worker/w1"] = worker.bytes
        try self.invite("*", uses: 5)
        for (waits, kind) in [(false, EnrolmentError.Kind.refused), (true, .unanswered)] {
            let error = #expect(throws: EnrolmentError.self) {
                try self.commit {
                    try $0.join("w1", invitation: Self.key(1), credential: Self.key(101), by: Applicant(waits: waits))
                }
            }
            #expect(error?.kind == kind)
        }
        try self.commit { try $0.join("w1", invitation: Self.key(1), credential: Self.key(101), overdue: worker.key) }
        #expect(self.records.worker("w1") == MachineRecord(key: Self.key(101), since: self.now))
    }

    @Test mutating func aMachineThatWouldLoseItsPlaceIsRefused() throws {
        try self.invite("*", uses: 5, replaces: true)
        let error = #expect(throws: EnrolmentError.self) {
            try self.commit {
                try $0.join("n2", invitation: Self.key(1), credential: Self.key(101), by: Applicant(nodeIP: .loopback))
            }
        }
        #expect(error?.description.contains("--node-ip 127.0.0.1") == true)
    }

    @Test mutating func anInvitationAdmitsItsNameOnce() throws {
        try self.invite("w1")
        #expect(self.join("w2") == "the invitation is for w1, not for w2")
        #expect(self.join("w1") == nil)
        #expect(self.records.worker("w1")?.key == Self.key(100))
        #expect(self.join("w1", credential: 101) == "the invitation has already been used")
    }

    @Test mutating func aLostAnswerCanBeFetchedAgainAfterExpiry() throws {
        try self.invite("w-*", uses: 2)
        #expect(self.join("w-1") == nil)
        #expect(self.join("w-1") == nil)
        #expect(self.records.invitation(Self.key(1).tokenID)?.usesLeft == 1)
        self.wait(hours: 1)
        #expect(self.join("w-1") == nil)
        #expect(self.join("w-2") == "the invitation expired at 1970-01-01T01:16:40.000Z")
    }

    @Test mutating func anEnrolledNameNeedsReplace() throws {
        try self.invite("*", uses: 5)
        #expect(self.join("w1") == nil)
        #expect(self.join("w1", credential: 101) == "the worker w1 has already joined")
        let error = #expect(throws: EnrolmentError.self) { try self.invite("w1", 2) }
        #expect(error?.description.contains("--replace") == true)
        try self.invite("w1", 2, replaces: true)
        #expect(self.join("w1", by: 2, credential: 101) == nil)
        #expect(self.records.worker("w1")?.key == Self.key(101))
        self.commit { $0.leave("w1", credential: Self.key(100)) }
        #expect(self.records.worker("w1") != nil, "the replaced machine must not revoke its successor")
        self.commit { $0.leave("w1", credential: Self.key(101)) }
        #expect(self.records.worker("w1") == nil)
    }

    @Test mutating func theRecordDecidesTheRole() throws {
        try self.invite("*", 1, uses: 2)
        try self.invite("*", 2, role: .controller, uses: 2)
        #expect(self.join("c2", by: 1) == nil)
        #expect(self.records.names(of: .controller) == [])
        #expect(self.join("c1", by: 2) == "the controller c1 has already joined")
        #expect(self.join("c3", by: 2) == nil)
        #expect(self.records.names(of: .controller) == ["c3"] && self.records.names(of: .worker) == ["c2"])
    }

    @Test mutating func aRevokedWorkerCannotRepeatItsJoin() throws {
        try self.invite("w1")
        #expect(self.join("w1") == nil)
        try self.invite("w1", 2, replaces: true)
        let first = self.commit { $0.revoke("w1") }
        #expect(first.isWorker && first.invitations == 1)
        #expect(self.join("w1") == "the invitation has been revoked")
        #expect(self.join("w1", by: 2) == "the invitation has been revoked")
        #expect(self.commit { $0.revoke("w1") } == RecordTransaction.Revocation())
    }

    /// Two servers decide on the same snapshot; the cluster then accepts only the first.
    @Test mutating func concurrentJoinsConflictOnTheInvitation() throws {
        try self.invite("*")
        var other = RecordTransaction(self.records, now: self.now)
        _ = try other.join("w2", invitation: Self.key(1), credential: Self.key(101))
        #expect(self.join("w1") == nil)
        #expect(other.writes.contains { self.records[$0.key] != $0.expected })
        #expect(other.writes.contains { self.records[$0.key] != $0.value })
    }

    @Test func aRefusalNamesTheRecordsThatItRestsOn() {
        var transaction = RecordTransaction([:], now: self.now)
        #expect(transaction.revoke("w1") == RecordTransaction.Revocation())
        #expect(transaction.writes == ["node/w1", "worker/w1"].map { RecordWrite(key: $0, expected: nil, value: nil) })
    }

    @Test mutating func expiredInvitationsAreDeletedByLaterOnes() throws {
        for number in 1...UInt8(40) { try self.invite("w\(number)", number) }
        self.wait(hours: 24)
        try self.invite("a", 41)
        #expect(self.records.count == 41)
        self.wait(hours: 2)
        try self.invite("b", 42)
        try self.invite("c", 43)
        #expect(self.records.count == 3)
    }

    @Test mutating func aRevocationDeletesEveryInvitationBeforeTheWorker() throws {
        for number in 1...UInt8(70) { try self.invite("w1", number) }
        #expect(self.join("w1") == nil)
        var parts: [RecordTransaction.Revocation] = []
        while parts.last?.isComplete != true { parts.append(self.commit { $0.revoke("w1") }) }
        #expect(parts.map(\.isWorker) == [false, false, true])
        #expect(parts.map(\.invitations).reduce(0, +) == 69)
        #expect(self.records.isEmpty)
    }

    @Test mutating func aUsedInvitationOfAControllerCanBeRevokedWhileItStillAnswers() throws {
        try self.invite("c2", role: .controller)
        #expect(self.join("c2") == nil)
        #expect(self.records.invitations.map { self.records.isUsable($0, at: self.now) } == [true])
        #expect(self.commit { $0.revoke("c2") }.invitations == 1)
        #expect(self.join("c2") == "the invitation has been revoked")
    }

    @Test mutating func aJoinCannotBeRepeatedMoreThanADayAfterTheExpiry() throws {
        try self.invite("c2", role: .controller)
        #expect(self.join("c2") == nil)
        self.wait(hours: 26)
        #expect(self.join("c2") == "the invitation has already been used")
    }

    @Test func anInvitationYieldsOnlyTheSecretThatItWasIssuedUnder() throws {
        let terms = InvitationTerms(role: .controller, names: .any, expires: self.now)
        var record = InvitationRecord(terms: terms, key: Self.key(1), usesLeft: 1, replaces: false)
        #expect(record.yields(Self.key(8), isOriginal: true))
        #expect(!record.yields(Self.key(8), isOriginal: false))
        record.issuer = InvitationRecord.Issuer("c1", of: record.key, secret: Self.key(8), policy: PolicyDigest(clients: 1))
        let stored = try #require(InvitationRecord(record.bytes))
        #expect(stored.yields(Self.key(8), isOriginal: false))
        #expect(!stored.yields(Self.key(9), isOriginal: true))
        #expect(stored.issuer?.policy(given: ["c2": ServerReport()]) == PolicyDigest(clients: 1))
        #expect(stored.issuer?.policy(given: ["c1": ServerReport()]) == PolicyDigest())
    }

    @Test mutating func aRotationForgetsEveryControllerInvitationAndFormerMember() throws {
        for number in 1...UInt8(40) { try self.invite("*", number, role: .controller) }
        try self.invite("w1", 50)
        let key = ServerKeyRecord(id: WireID(high: 1, low: 1), publicKey: Array(repeating: 1, count: 32))
        for name in ["c1", "c3"] { self.commit { $0.publish(key, of: name) } }
        while !self.commit({ $0.forgetControllers(except: ["c1"]) }) {}
        #expect(self.records.keys.sorted() == ["invitation/\(Self.key(50).tokenID)", "server/c1"])
        #expect(self.commit { $0.beginRotation(after: 4) } == 5)
        #expect(self.commit { $0.beginRotation(after: 0) } == 6)
    }

    @Test mutating func settingsTakeEffectAtOnceAndOnlyOverTheirBase() throws {
        let (text, other) = (String(repeating: "a\u{e4}", count: 20_000), String(repeating: "b", count: 40_000))
        let (upload, rival) = (SettingsUpload(text, replacing: 0, id: 1), SettingsUpload(other, replacing: 0, id: 2))
        #expect(try self.commit { try $0.store(rival) } == false)
        let before = self.records
        while try !self.commit({ try $0.store(upload) }) { #expect(StoredSettings(in: self.records)?.text == "") }
        let error = #expect(throws: EnrolmentError.self) { try self.commit { try $0.store(rival) } }
        #expect(error?.description.hasPrefix("the settings were changed meanwhile, and are now at revision 1") == true)
        while !self.commit({ $0.deleteSettingsChunks(of: before) }) {}
        #expect(StoredSettings(in: self.records)?.text == text)
        #expect(!self.records.keys.contains { $0.hasPrefix("settings/2/") })
    }

    @Test mutating func aFullStoreRefusesAndCanStillRevoke() throws {
        try self.invite("*", uses: 5)
        #expect(self.join("w1") == nil)
        self.records["filler"] = Array(repeating: 0, count: RecordLimits.total)
        #expect(self.join("w2") == "the cluster cannot store more workers and invitations")
        #expect(self.commit { $0.revoke("w1") }.isWorker)
    }

    /// These bytes are in users' `cluster.state`.
    @Test func theStoredFormatIsStable() throws {
        let key = Array("\u{8}10000007".utf8) + Array(repeating: UInt8(7), count: 32)
        let time: [UInt8] = [0, 0, 0, 0, 0, 0x0F, 0x42, 0x40]
        let worker = MachineRecord(key: Self.key(7), since: self.now)
        #expect(worker.bytes == key + time)
        #expect(MachineRecord(key + time + [1, 2, 3]) == worker)
        let invitation = InvitationRecord(
            terms: InvitationTerms(role: .controller, names: .any, expires: self.now), key: Self.key(7), usesLeft: 2,
            replaces: true)
        let bytes = [[1, 1, 42], time, key, [0, 0, 0, 2, 1]].flatMap { $0 }
        #expect(invitation.bytes == bytes && InvitationRecord(bytes) == invitation)
    }
}
