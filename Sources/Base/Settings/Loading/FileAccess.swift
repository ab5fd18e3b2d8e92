import Glibc

/// Why a file could not be read.
package enum FileError: Error, Sendable, Equatable, CustomStringConvertible {
    case missing
    case isDirectory
    /// A pipe, socket or device.
    case notAFile
    case permissionDenied
    /// More bytes than the limit named.
    case tooLarge(limit: Int)
    case other(errno: Int32)

    /// A clause such as "permission denied".
    package var description: String {
        switch self {
        case .missing: "no such file"
        case .isDirectory: "it is a directory"
        case .notAFile: "it is not a regular file"
        case .permissionDenied: "permission denied"
        case .tooLarge(let limit): "it is larger than \(ByteSize.format(limit))"
        case .other(let number): "system error \(number)"
        }
    }

    /// What to do about it.
    package var hint: String {
        switch self {
        case .missing: "create it or fix the path"
        case .isDirectory: "name the file inside it"
        case .notAFile: "name a regular file"
        case .permissionDenied: "run as its owner, or change its owner with chown"
        case .tooLarge: "check that the path is correct"
        case .other: "check the file and its disk"
        }
    }
}

/// A file's contents and permissions.
package struct FileContents: Sendable, Equatable {
    /// The whole file.
    package let bytes: [UInt8]
    /// Permission bits, such as `0o600`.
    package let mode: UInt32
    /// Whether root owns it and has given it to a group other than its own.
    let isAssignedToGroup: Bool

    package init(bytes: [UInt8], mode: UInt32, isAssignedToGroup: Bool = false) {
        self.bytes = bytes
        self.mode = mode
        self.isAssignedToGroup = isAssignedToGroup
    }

    /// Whether it is too widely readable for a secret. Group access is allowed where it is clearly intended: the file is
    /// read-only, as in a Kubernetes Secret volume with `fsGroup`, or root has assigned its group. No umask produces either.
    /// `StateFile` has the same rule.
    var isReadableByOthers: Bool {
        let isWorldReadable: Bool = mode & 0o004 != 0
        let isGroupReadable: Bool = mode & 0o040 != 0
        let isReadOnly: Bool = mode & 0o222 == 0
        return isWorldReadable || (isGroupReadable && !isReadOnly && !isAssignedToGroup)
    }
}

/// Where configuration and secret files are read from: the machine, or a table in tests.
package protocol FileAccess: Sendable {
    /// The contents of a regular file of at most `limit` bytes.
    func read(_ path: String, limit: Int) throws(FileError) -> FileContents
    /// Whether something is there, readable or not.
    func exists(_ path: String) -> Bool
    /// The names in a directory; none if it does not exist.
    func names(in directory: String) throws(FileError) -> [String]
}

extension FileAccess {
    package func names(in directory: String) throws(FileError) -> [String] { [] }
}

/// The files of this machine.
package struct SystemFiles: FileAccess {
    package init() {}

    /// Whether something is there; true as well when a directory on the way may not be entered.
    package func exists(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 || (errno != ENOENT && errno != ENOTDIR)
    }

    package func names(in directory: String) throws(FileError) -> [String] {
        guard let stream = opendir(directory) else {
            if errno == ENOENT || errno == ENOTDIR { return [] }
            throw Self.fileError(errno)
        }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            // The entry is only as long as its name, so the name must not be copied as a whole field.
            guard let name = entry.pointer(to: \.d_name) else { continue }
            names.append(String(cString: UnsafeRawPointer(name).assumingMemoryBound(to: CChar.self)))
        }
        return names
    }

    /// The contents of a regular file; never waits, whatever the path names.
    package func read(_ path: String, limit: Int) throws(FileError) -> FileContents {
        // Non-blocking: opening a FIFO without a writer would block forever.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw Self.fileError(errno) }
        defer { _ = close(descriptor) }
        // The status is the open file's, so it cannot be swapped for another between the check and the read.
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw Self.fileError(errno) }
        switch status.st_mode & S_IFMT {
        case S_IFREG: break
        case S_IFDIR: throw .isDirectory
        default: throw .notAFile
        }
        let bytes = try Self.readAll(descriptor, limit: limit)
        return FileContents(
            bytes: bytes, mode: UInt32(status.st_mode & 0o7777), isAssignedToGroup: status.st_uid == 0 && status.st_gid != 0)
    }

    private static func readAll(_ descriptor: Int32, limit: Int) throws(FileError) -> [UInt8] {
        var result: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = unsafeRead(descriptor, &chunk)
            if count == 0 { return result }
            if count < 0 {
                if errno == EINTR { continue }
                throw fileError(errno)
            }
            guard result.count + count <= limit else { throw .tooLarge(limit: limit) }
            result.append(contentsOf: chunk.prefix(count))
        }
    }

    /// read(2), which the method of the same name shadows.
    private static func unsafeRead(_ descriptor: Int32, _ chunk: inout [UInt8]) -> Int {
        Glibc.read(descriptor, &chunk, chunk.count)
    }

    private static func fileError(_ number: Int32) -> FileError {
        switch number {
        case ENOENT, ENOTDIR: .missing
        case EACCES, EPERM: .permissionDenied
        case EISDIR: .isDirectory
        case ENXIO, ENODEV: .notAFile
        default: .other(errno: number)
        }
    }
}
