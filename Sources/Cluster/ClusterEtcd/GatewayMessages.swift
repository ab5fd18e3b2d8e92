import FoundationEssentials

/// The JSON form of etcd's v3 API. Bytes are base64, 64-bit numbers are strings, and fields with default values are left out.
enum Gateway {
    struct Number: Codable, Sendable {
        var value: Int64

        init(_ value: Int64) { self.value = value }

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            self.value = try (try? container.decode(String.self)).flatMap { Int64($0) } ?? container.decode(Int64.self)
        }

        func encode(to encoder: any Encoder) throws { try String(self.value).encode(to: encoder) }
    }

    // MARK: Requests

    /// Also the request to delete a key, and to watch.
    struct Range: Encodable {
        var key: Data
        var rangeEnd: Data?
        var startRevision: Number?
    }

    struct Watch: Encodable {
        var createRequest: Range
    }

    struct Transaction: Encodable {
        /// The default comparison is for equality.
        struct Compare: Encodable {
            var key: Data
            var target = "MOD"
            var modRevision: Number
        }

        struct Put: Encodable {
            var key: Data
            var value: Data
            var lease: Number
        }

        struct Operation: Encodable {
            var requestPut: Put?
            var requestDeleteRange: Range?
        }

        var compare: [Compare]
        var success: [Operation]
    }

    struct Credentials: Encodable {
        var name: String
        var password: String
    }

    // MARK: Responses

    struct Header: Decodable {
        var revision: Number?
    }

    /// A response of which only the success matters.
    struct Acknowledgement: Decodable {
        var header: Header
    }

    struct KeyValue: Decodable {
        var key: Data
        var value: Data?
        var modRevision: Number?
        var lease: Number?
    }

    struct Keys: Decodable {
        var header: Header
        var kvs: [KeyValue]?
    }

    struct Lease: Decodable {
        var id: Number
        var seconds: Number?

        private enum CodingKeys: String, CodingKey {
            case id = "ID"
            case seconds = "TTL"
        }
    }

    struct Events: Decodable {
        struct Event: Decodable {
            /// `DELETE`, or absent for a put.
            var type: String?
            var kv: KeyValue
        }

        var events: [Event]?
        var canceled: Bool?
        var cancelReason: String?
        var compactRevision: Number?
    }

    struct Token: Decodable {
        var token: String
    }

    struct Failure: Decodable {
        var message: String
    }

    /// One line of a streaming call.
    struct Streamed<Result: Decodable>: Decodable {
        var result: Result?
        var error: Failure?
    }
}
