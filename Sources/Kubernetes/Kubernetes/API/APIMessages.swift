import Foundation

/// A request to the apiserver that failed.
package struct APIError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The HTTP status, or the code of a `Status` in a watch; nil if there was no readable response.
    package var status: Int?
    package var message: String
    package var retryAfter: Duration?

    package init(status: Int? = nil, _ message: String, retryAfter: Duration? = nil) {
        self.status = status
        self.message = message
        self.retryAfter = retryAfter
    }

    /// From an answer other than 200, whose body is a `Status` if it came from the apiserver itself.
    init(status: Int, body: Data, retryAfterHeader: String?) {
        let details = try? JSONDecoder().decode(Status.self, from: body)
        let seconds = retryAfterHeader.flatMap { Int32($0) } ?? details?.details?.retryAfterSeconds
        self.init(status: status, details?.message ?? "", retryAfter: seconds.map { .seconds($0) })
    }

    package var description: String { self.status.map { "HTTP \($0): \(self.message)" } ?? self.message }
}

private struct Status: Decodable {
    struct Details: Decodable { var retryAfterSeconds: Int32? }
    var code: Int?
    var message: String?
    var details: Details?
}

private struct ListMeta: Decodable {
    var resourceVersion: String?
    var `continue`: String?
}

private struct Versioned: Decodable { var metadata: ListMeta }

/// One page of a list.
package struct ListPage<Object: APIObject>: Sendable {
    package var items: [Object]
    package var resourceVersion: String
    /// Nil on the last page.
    package var continueToken: String?
}

extension ListPage: Decodable {
    private enum CodingKeys: String, CodingKey { case metadata, items }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        let metadata = try container.decode(ListMeta.self, forKey: .metadata)
        self.items = try container.decodeIfPresent([Object].self, forKey: .items) ?? []
        self.resourceVersion = metadata.resourceVersion ?? ""
        self.continueToken = metadata.continue.flatMap { $0.isEmpty ? nil : $0 }
    }
}

/// One line of a watch.
package enum WatchEvent<Object: APIObject>: Sendable {
    case changed(Object, resourceVersion: String)
    case deleted(Object, resourceVersion: String)
    case bookmark(resourceVersion: String)
    case error(APIError)
}

extension WatchEvent: Decodable {
    private enum CodingKeys: String, CodingKey { case type, object }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        let type = try container.decode(String.self, forKey: .type)
        guard type != "ERROR" else {
            let status = try container.decode(Status.self, forKey: .object)
            let retryAfter = status.details?.retryAfterSeconds.map { Duration.seconds($0) }
            self = .error(APIError(status: status.code, status.message ?? "", retryAfter: retryAfter))
            return
        }
        let version = try container.decode(Versioned.self, forKey: .object).metadata.resourceVersion ?? ""
        switch type {
        case "ADDED", "MODIFIED": self = .changed(try container.decode(Object.self, forKey: .object), resourceVersion: version)
        case "DELETED": self = .deleted(try container.decode(Object.self, forKey: .object), resourceVersion: version)
        default: self = .bookmark(resourceVersion: version)
        }
    }
}
