import ClusterCore
import FoundationEssentials
import Identity
import NIOCore
import Provisioning
import Settings
import Support

/// All that a cluster is, as one controller has it: the replicated state, and that controller's files.
///
/// The file has two lines: `gotunnel backup FORMAT SHA256`, and the JSON that the checksum covers.
package struct ClusterBackup: Codable, Sendable {
    package struct File: Codable, Sendable, Equatable {
        package var path: String
        var mode: UInt32
        /// By name if it has one, because the numbers differ between machines.
        var owner: String?
        var group: String?
        package var contents: Data
    }

    /// A backup may have this many bytes.
    package static let sizeLimit: Int = 256 << 20
    private static let signature: String = "gotunnel backup "
    private static let format: Int = 1

    var version: String = Version.current
    package var time: Timestamp
    package var controller: String
    /// `Machine.root`. All paths begin with it, unless the configuration names a file elsewhere.
    var root: String
    var stateDirectory: String
    var adminSocket: String
    /// The cluster secret in use, and where the controllers are dialled: enough to ask whether the cluster still lives.
    var secret: String?
    var addresses: [String]
    package var files: [File]
    /// The directories on the way to the files, without contents. Nil before version 0.6.0, as is `omissions`.
    var directories: [File]?
    /// What the controller had or used that is not among the files, each with the reason.
    package var omissions: [String]?
    private var replicated: Replicated

    package var state: StoredState {
        get { self.replicated.state }
        set { self.replicated.state = newValue }
    }

    private enum CodingKeys: String, CodingKey {
        case version, time, controller, root, secret, addresses, files, directories, omissions, replicated
        case stateDirectory = "state_dir"
        case adminSocket = "admin_socket"
    }

    package init(of controller: String, state: StoredState, on machine: Machine, at time: Timestamp) {
        self.controller = controller
        self.replicated = Replicated(state: state)
        self.time = time
        self.root = machine.root
        self.stateDirectory = machine.stateDirectory(of: .server)
        self.adminSocket = machine.adminSocket(of: .server)
        self.addresses = []
        self.files = []
    }

    package var omissionList: String { PrintableText.list(self.omissions ?? [], limit: 50) }

    // MARK: The file

    /// Whether it begins like one, in any version.
    package static func isBackup(_ bytes: [UInt8]) -> Bool { bytes.starts(with: Self.signature.utf8) }

    /// Whether it is empty, or has this format and a wrong checksum. Another program may have packed or encrypted any other file.
    static func isDamaged(_ bytes: [UInt8]) -> Bool {
        let header: [UInt8] = Array("\(Self.signature)\(Self.format) ".utf8)
        guard bytes.starts(with: header) else { return bytes.isEmpty }
        let lines: [ArraySlice<UInt8>] = bytes.dropFirst(header.count).split {
            $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r")
        }
        return lines.count < 2 || !lines[0].starts(with: Digest.sha256Text(Data(lines[1])).utf8)
    }

    package var bytes: [UInt8] {
        get throws {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            let body: Data = try encoder.encode(self)
            var bytes: [UInt8] = [UInt8]("\(Self.signature)\(Self.format) \(Digest.sha256Text(body))\n".utf8)
            bytes.append(contentsOf: body)
            bytes.append(UInt8(ascii: "\n"))
            return bytes
        }
    }

    /// Accepts the encodings and line endings that a copy through Windows leaves, and trailing spaces.
    /// - Parameter name: of the file, for the message.
    package init(parsing bytes: [UInt8], name: String) throws(SetupError) {
        func refusal(_ reason: String) -> SetupError { SetupError(.usage, "\(name) \(reason)") }
        guard let decoded = String(fileBytes: bytes) else {
            let notText: String =
                "is damaged, encrypted or not from gotunnelctl backup, which writes text; decrypt it, or use another copy"
            throw refusal(Self.describe(packed: bytes) ?? notText)
        }
        let text = [UInt8](decoded.utf8)
        let lines: [ArraySlice<UInt8>] = text.split(maxSplits: 2) { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }
        guard let first = lines.first, first.starts(with: Self.signature.utf8) else {
            throw refusal(Self.describe(foreign: text))
        }
        let header: [Substring] = String(decoding: first.prefix(200), as: UTF8.self).split(separator: " ")
        if let format = header.dropFirst(2).first.flatMap({ Int($0) }), format > Self.format {
            throw refusal("has format \(format), which is of a newer version than \(Version.current); upgrade gotunnel first")
        }
        var body = Data(lines.dropFirst().first ?? [])
        while body.last == UInt8(ascii: " ") { body.removeLast() }
        guard header.count == 4, header[3] == Digest.sha256Text(body) else {
            throw refusal("is truncated or damaged (checksum mismatch); use another copy")
        }
        struct Origin: Decodable { let version: String }
        if let version = (try? JSONDecoder().decode(Origin.self, from: body))?.version, Self.isNewer(version) {
            throw refusal(
                "is from version \(PrintableText.clean(version, limit: 20)), and this is \(Version.current); upgrade gotunnel first"
            )
        }
        guard let backup = try? JSONDecoder().decode(Self.self, from: body), backup.isValid else {
            throw refusal("has invalid contents; use another copy")
        }
        self = backup
    }

    /// Says what a file without the signature is, because a backup job may have packed it, or failed to fill it.
    private static func describe(foreign bytes: [UInt8]) -> String {
        guard bytes.contains(where: { $0 > 0x20 }) else { return "is empty; use another copy, and check what wrote this one" }
        let isJSON: Bool = bytes.first == UInt8(ascii: "{")
        let remedy: String = isJSON ? "for an enrolment export, use gotunnelctl enrolment import" : "name a file that it wrote"
        return Self.describe(packed: bytes) ?? "is not from gotunnelctl backup; \(remedy)"
    }

    private static func describe(packed bytes: [UInt8]) -> String? {
        let packers: [(magic: [UInt8], offset: Int, command: String)] = [
            ([0x1F, 0x8B], 0, "gzip -d"), ([0x28, 0xB5, 0x2F, 0xFD], 0, "zstd -d"), ([0xFD, 0x37, 0x7A, 0x58], 0, "xz -d"),
            ([0x42, 0x5A, 0x68], 0, "bzip2 -d"), ([0x50, 0x4B, 0x03, 0x04], 0, "unzip"),
            ([0x75, 0x73, 0x74, 0x61, 0x72], 257, "tar -xf"),
        ]
        for packer in packers where bytes.dropFirst(packer.offset).starts(with: packer.magic) {
            return "is compressed or an archive; unpack it with \(packer.command), and restore the result"
        }
        return nil
    }

    /// A backup from a newer version may have keys and formats that this one does not know. A patch release adds none.
    private static func isNewer(_ version: String) -> Bool {
        func series(_ text: String) -> [Int] { text.split(separator: ".").prefix(2).map { Int($0) ?? .max } }
        return series(Version.current).lexicographicallyPrecedes(series(version))
    }

    private var isValid: Bool {
        let paths: [String] = (self.files + (self.directories ?? [])).map(\.path) + [self.stateDirectory, self.adminSocket]
        return self.state.cluster != nil && Names.processName(self.controller) == self.controller
            && paths.allSatisfy { $0.hasPrefix("/") && !$0.split(separator: "/").contains("..") }
    }
}

/// The replicated state, in the encoding of `cluster.state`.
private struct Replicated: Codable, Sendable {
    var state: StoredState

    private enum CodingKeys: String, CodingKey {
        case bytes
        case hasRecords = "has_records"
    }

    init(state: StoredState) { self.state = state }

    init(from decoder: any Decoder) throws {
        let container: KeyedDecodingContainer<CodingKeys> = try decoder.container(keyedBy: CodingKeys.self)
        self.state = try StoredState(
            decoding: ByteBuffer(bytes: container.decode(Data.self, forKey: .bytes)),
            hasRecords: container.decode(Bool.self, forKey: .hasRecords))
    }

    func encode(to encoder: any Encoder) throws {
        var container: KeyedEncodingContainer<CodingKeys> = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(Data(self.state.encoded().readableBytesView), forKey: .bytes)
        try container.encode(self.state.state.records != nil, forKey: .hasRecords)
    }
}
