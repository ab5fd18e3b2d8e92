import AsyncHTTPClient
import FoundationEssentials
import NIOCore
import NIOHTTP1
import Synchronization

/// etcd's v3 API through its JSON gateway, for the keys under one prefix.
final class EtcdClient: Sendable {
    private let access: EtcdAccess
    private let http: HTTPClient
    private let prefix: Data
    private let timeout: TimeAmount
    private let token = Mutex<String?>(nil)

    /// More than the JSON of every port and all records.
    private static let largestResponse = 64 << 20

    init(_ access: EtcdAccess, timeout: Duration, group: any EventLoopGroup) {
        var options = HTTPClient.Configuration(tlsConfiguration: access.tls, redirectConfiguration: .disallow)
        // The watch gets a connection of its own, and a call that times out closes only its own.
        options.httpVersion = .http1Only
        options.timeout = .init(connect: TimeAmount(timeout))
        options.connectionPool.retryConnectionEstablishment = false
        self.access = access
        self.http = HTTPClient(eventLoopGroupProvider: .shared(group), configuration: options)
        self.prefix = Data(access.settings.prefix.utf8)
        self.timeout = TimeAmount(timeout)
    }

    // Fails only if the HTTP client is already shut down.
    func shutdown() async { try? await self.http.shutdown() }

    /// Authenticates when etcd asks for it: at first, and whenever the token has expired or a member has forgotten it.
    func perform(_ call: EtcdCall, at endpoint: String) async throws -> EtcdReply {
        do {
            return try await self.send(call, endpoint)
        } catch let error as EtcdError where error == .unauthenticated {
            guard let user = self.access.settings.user, let password = self.access.password else { throw error }
            self.token.withLock { $0 = nil }
            let credentials = Gateway.Credentials(name: user, password: password.reveal())
            let answer: Gateway.Token = try await self.post("auth/authenticate", credentials, endpoint)
            self.token.withLock { $0 = answer.token }
            return try await self.send(call, endpoint)
        }
    }

    /// Delivers the changes after `revision` until the watch fails.
    func watch(after revision: Int64, at endpoint: String, onChanges: ([KeyChange]) -> Void) async throws -> Never {
        var range = self.allKeys
        range.startRevision = Gateway.Number(min(revision, .max - 1) + 1)
        var request = HTTPClientRequest(url: "\(endpoint)/v3/watch")
        request.method = .POST
        request.headers = self.headers
        request.body = .bytes(try Self.encode(Gateway.Watch(createRequest: range)))
        let response = try await self.http.execute(request, timeout: self.timeout)
        guard response.status == .ok else {
            let body = try await response.body.collect(upTo: 64 << 10)
            throw EtcdError(status: response.status.code, body: Data(body.readableBytesView))
        }
        for try await line in response.body.splitLines(maximumBufferSize: Self.largestResponse) {
            let update: Gateway.Events = try Self.unwrap(Self.decode(line))
            if update.compactRevision != nil { throw EtcdError("the watched revision was compacted") }
            if update.canceled == true { throw EtcdError(message: update.cancelReason ?? "the watch was cancelled") }
            onChanges((update.events ?? []).compactMap { self.change($0.kv, isDeleted: $0.type == "DELETE") })
        }
        throw EtcdError("the watch has ended")
    }

    // MARK: Calls

    private func send(_ call: EtcdCall, _ endpoint: String) async throws -> EtcdReply {
        switch call {
        case .check(let lease): return try await self.check(lease, endpoint)
        case .list:
            let keys: Gateway.Keys = try await self.post("kv/range", self.allKeys, endpoint, timeout: self.timeout * 5)
            return .listed((keys.kvs ?? []).compactMap { self.change($0) }, revision: keys.header.revision?.value ?? 0)
        case .grantLease(let seconds):
            let lease: Gateway.Lease = try await self.post("lease/grant", ["TTL": Gateway.Number(seconds)], endpoint)
            let now = UInt64(max(0, Date().timeIntervalSince1970) * 1_000)
            return .granted(lease: lease.id.value, seconds: lease.seconds?.value ?? 0, wallClock: now)
        case .revokeLease(let id):
            do {
                let _: Gateway.Acknowledgement = try await self.post("lease/revoke", ["ID": Gateway.Number(id)], endpoint)
            } catch let error as EtcdError where error == .leaseNotFound {}
            return .revoked
        case .transaction(let revisions, let changes):
            let compare = [(EtcdKey.head, revisions.head), (.leader, revisions.leader)].map {
                Gateway.Transaction.Compare(key: self.path($0), modRevision: Gateway.Number($1))
            }
            let transaction = Gateway.Transaction(compare: compare, success: changes.map(self.operation))
            let _: Gateway.Acknowledgement = try await self.post("kv/txn", transaction, endpoint)
            return .transacted
        }
    }

    private func check(_ lease: Int64?, _ endpoint: String) async throws -> EtcdReply {
        var renewed: Gateway.Lease?
        if let lease { renewed = try Self.unwrap(await self.post("lease/keepalive", ["ID": Gateway.Number(lease)], endpoint)) }
        // No other key sorts between these two.
        let range = Gateway.Range(key: self.path(.head), rangeEnd: self.path(.leader) + [0])
        let keys: Gateway.Keys = try await self.post("kv/range", range, endpoint)
        let revisions = (keys.kvs ?? []).compactMap { self.change($0) }.reduce(into: KeyRevisions()) { $0.apply($1) }
        return .checked(revisions, leaseSeconds: renewed?.seconds?.value ?? 0)
    }

    // MARK: Keys

    private func path(_ key: EtcdKey) -> Data { self.prefix + key.name.utf8 }

    /// A range ends at the prefix with its last byte incremented; UTF-8 has no 0xFF.
    private var allKeys: Gateway.Range {
        Gateway.Range(key: self.prefix, rangeEnd: self.prefix.dropLast() + [(self.prefix.last ?? 0) + 1])
    }

    private func change(_ pair: Gateway.KeyValue, isDeleted: Bool = false) -> KeyChange? {
        EtcdKey(name: String(decoding: pair.key.dropFirst(self.prefix.count), as: UTF8.self)).map { key in
            KeyChange(
                key: key, value: isDeleted ? nil : ByteBuffer(bytes: pair.value ?? Data()), lease: pair.lease?.value ?? 0,
                revision: pair.modRevision?.value ?? 0)
        }
    }

    private func operation(_ change: KeyChange) -> Gateway.Transaction.Operation {
        let key = self.path(change.key)
        guard let value = change.value else { return .init(requestDeleteRange: Gateway.Range(key: key)) }
        return .init(requestPut: .init(key: key, value: Data(value.readableBytesView), lease: Gateway.Number(change.lease)))
    }

    // MARK: HTTP

    private var headers: HTTPHeaders {
        // With `hasleader`, a member that has lost the quorum fails calls and watches instead of holding them.
        // Without `Accept`, etcd takes a request that has no token to come from the user named in its own certificate.
        var headers: HTTPHeaders = [
            "Accept": "application/json", "Content-Type": "application/json", "Grpc-Metadata-Hasleader": "true",
        ]
        if let token = self.token.withLock({ $0 }) { headers.add(name: "Authorization", value: token) }
        return headers
    }

    private func post<Response: Decodable>(
        _ path: String, _ body: some Encodable, _ endpoint: String, timeout: TimeAmount? = nil
    ) async throws -> Response {
        let request = try HTTPClient.Request(
            url: "\(endpoint)/v3/\(path)", method: .POST, headers: self.headers, body: .byteBuffer(Self.encode(body)))
        // Unlike that of the async API, this deadline also covers the body.
        let response = try await self.http.execute(
            request: request, delegate: ResponseAccumulator(request: request, maxBodySize: Self.largestResponse),
            deadline: .now() + (timeout ?? self.timeout)
        ).futureResult.get()
        let body = response.body ?? ByteBuffer()
        guard response.status == .ok else { throw EtcdError(status: response.status.code, body: Data(body.readableBytesView)) }
        return try Self.decode(body)
    }

    private static func encode(_ body: some Encodable) throws -> ByteBuffer {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        return ByteBuffer(bytes: try encoder.encode(body))
    }

    private static func decode<Response: Decodable>(_ body: ByteBuffer) throws -> Response {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try decoder.decode(Response.self, from: Data(body.readableBytesView))
    }

    private static func unwrap<Result>(_ line: Gateway.Streamed<Result>) throws -> Result {
        guard let result = line.result else { throw EtcdError(message: line.error?.message ?? "the answer is not etcd's") }
        return result
    }
}
