import Addresses
import ClusterRecords
import Enrolment
import Identity
import Settings
import Support
import TestKit
import Testing

@testable import Provisioning

@Suite struct JoiningTests {
    private final class Host: SetupConsole {
        var replies: [Result<JoinAnswer, EnrolmentError>]
        var proxy: ProxyURL?
        var sentTokens: [String] = []

        init(_ replies: Result<JoinAnswer, EnrolmentError>...) { self.replies = replies }

        func send(_ token: Token, _: Applicant) async throws -> (answer: JoinAnswer, proxy: ProxyURL?) {
            sentTokens.append(token.reveal())
            return (try (replies.count > 1 ? replies.removeFirst() : replies[0]).get(), proxy)
        }
        func begin(_ summary: String) {}
        func report(_ summary: String, _ outcome: Outcome) {}
        func show(_ details: String) {}
        func confirm(_ question: String) throws { throw SetupError.cancelled }
    }

    private struct Attempt {
        let result: Result<Joined, any Error>
        /// Whether the token is stored for another attempt, or for `leave`.
        let keepsToken: Bool

        var error: (any Error)? { if case .failure(let error) = result { error } else { nil } }
    }

    private let token = String(repeating: "ab", count: 32)
    private let answer = JoinAnswer(
        server: "c1", addresses: ["c1:17000", "not an address"], isKubernetes: true, apiserver: "api:6443", controller: nil)

    private func join(_ host: Host, for time: Duration = .zero, isDryRun: Bool = false) async throws -> Attempt {
        try await TemporaryFolder.with { folder in
            let existing = Installation(.client, on: Machine(root: folder.path, hostName: "w1", usesSystemd: false))
            let invitation = Invitation(
                terms: InvitationTerms(role: .worker, names: try NamePattern("*"), expires: Timestamp(milliseconds: 0)),
                key: AuthenticationKey(tokenID: "a", revealed: Array(repeating: 1, count: 32)), cluster: "aa", isKubernetes: true,
                hasPodNetwork: true, addresses: [])
            let request = try JoinRequest(existing, name: nil, invited: invitation.terms.names, origin: origin, newToken: token)
            let mode = try ModeRequest().mode(for: existing, invitation: invitation)
            let result: Result<Joined, any Error>
            do {
                result = .success(
                    try await request.send(
                        invitation, assuming: request.assumedRecord(invitation, mode: mode), isDryRun: isDryRun,
                        deadline: .now + time, console: host, by: host.send))
            } catch { result = .failure(error) }
            return Attempt(result: result, keepsToken: FileChanges.exists(existing.machine.pendingJoin(of: .client)))
        }
    }

    @Test func theAnswerBecomesTheRecord() async throws {
        let joined = try await join(Host(.success(answer))).result.get()
        #expect(joined.record.addresses == ["c1:17000"])
        #expect(joined.record.apiserverHost == "api")
        #expect(joined.record.podNetwork != nil)
        #expect(joined.secret == token)
    }

    @Test func theAnswerSaysWhatAPatternCannot() async throws {
        var placed = answer
        placed.place = JoinAnswer.Place(try WorkerPlace(parsingDial: "198.51.100.7:443", nodeIP: "10.0.0.21"))
        let record = try await join(Host(.success(placed))).result.get().record
        #expect(record.listen == "0.0.0.0:443")
        #expect(record.nodeIP == "10.0.0.21")
        #expect(record.podNetwork == nil)
    }

    @Test func aProxyFromTheEnvironmentIsWrittenDown() async throws {
        let host = Host(.success(answer))
        host.proxy = try ProxyURL("proxy:3128")
        let joined = try await join(host).result.get()
        let plan = try joined.plan(as: .worker, proxy: nil, websocketCA: nil)
        #expect(try joined.existing.after(plan).configuration?.contains("http://proxy:3128") == true)
        #expect(joined.remarks(after: plan).first?.hasPrefix("The proxy http://proxy:3128 from the environment") == true)
    }

    @Test func aDryRunSendsAndStoresNothing() async throws {
        let host = Host(.success(answer))
        let attempt = try await join(host, isDryRun: true)
        #expect(attempt.error == nil)
        #expect(!attempt.keepsToken)
        #expect(host.sentTokens.isEmpty)
    }

    @Test(arguments: [(EnrolmentError.Kind.refused, false), (.unreachable, false), (.unanswered, true)])
    func theTokenStaysOnlyIfAServerMayHaveIt(kind: EnrolmentError.Kind, stays: Bool) async throws {
        let attempt = try await join(Host(.failure(EnrolmentError(kind, "why"))))
        #expect(attempt.error as? EnrolmentError == EnrolmentError(kind, "why"))
        #expect(attempt.keepsToken == stays)
    }

    @Test func aRetryOffersTheSameToken() async throws {
        let host = Host(.failure(EnrolmentError(.unanswered, "lost")), .success(answer))
        #expect(try await join(host, for: .seconds(3_600)).error == nil)
        #expect(host.sentTokens == [token, token])
    }

    @Test func anAnswerForAnotherRoleIsRefused() async throws {
        var altered = answer
        altered.controller = .init(clusterSecret: "s", peers: [], kubeconfig: nil, settingsToCopy: [])
        let attempt = try await join(Host(.success(altered)))
        #expect((attempt.error as? EnrolmentError)?.description.hasPrefix("the invitation was altered") == true)
        #expect(!attempt.keepsToken)
    }
}
