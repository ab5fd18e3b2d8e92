import FoundationEssentials
import Glibc
import StateFiles

/// Carries out the steps that change files, and remembers enough to undo what it wrote.
struct FileChanges {
    private enum Undo {
        case removeDirectory(String)
        case removeFile(String)
        case restore(String, bytes: [UInt8], stat)
    }

    static let marker = " # added by gotunnelctl"

    let isDryRun: Bool
    private var undo: [Undo] = []
    /// Whether a file was written or removed, or would have been in a dry run.
    private(set) var hasChanges = false

    init(isDryRun: Bool) { self.isDryRun = isDryRun }

    static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }

    static func read(_ path: String) throws -> StateFile? { try StateFile.read(path, as: .open, maximumSize: 64 << 20) }

    mutating func createDirectory(_ path: String, mode: UInt32) throws -> Outcome {
        guard !path.isEmpty, !Self.exists(path) else { return .unchanged }
        guard !isDryRun else { return .planned }
        _ = try createDirectory(Self.parent(of: path), mode: 0o755)
        // The umask must not hide the configuration from the service's user.
        try Self.check(mkdir(path, mode) == 0 && chmod(path, mode) == 0, "create", path)
        undo.append(.removeDirectory(path))
        return .done
    }

    mutating func write(_ contents: String, to path: String, mode: UInt32, ifDifferent: Step.Conflict) throws -> Outcome {
        removeTemporaries(of: path)
        let old = try Self.read(path)
        if old?.text == contents { return .unchanged }
        if old != nil, ifDifferent == .keep { return .skipped("kept the existing file") }
        _ = try createDirectory(Self.parent(of: path), mode: 0o755)
        var status = stat()
        let before = stat(path, &status) == 0 ? old.map { (bytes: $0.bytes, status: status) } : nil
        let outcome = try change { try StateFile.write(Array(contents.utf8), to: path, mode: mode) }
        if outcome == .done { undo.append(before.map { .restore(path, bytes: $0.bytes, $0.status) } ?? .removeFile(path)) }
        return outcome
    }

    mutating func rewrite(_ path: String, with contents: String) throws -> Outcome {
        guard try Self.read(path)?.text != contents else { return .unchanged }
        return try change {
            var status = stat()
            try Self.check(stat(path, &status) == 0, "read", path)
            try StateFile.write(Array(contents.utf8), toUserPath: path, mode: status.st_mode & 0o777)
            try Self.check(chown(path, status.st_uid, status.st_gid) == 0, "keep the owner of", path)
        }
    }

    mutating func setMarkedLine(_ line: String?, in path: String) throws -> Outcome {
        let old = try Self.read(path)?.bytes ?? []
        let new = Self.replacingMarkedLine(in: old, with: line)
        guard new != old else { return .unchanged }
        _ = try createDirectory(Self.parent(of: path), mode: 0o755)
        return try change {
            // In place: /etc/hosts is a mount point in containers, and has a security label elsewhere.
            let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
            try Self.check(descriptor >= 0, "write", path)
            defer { close(descriptor) }
            let isWritten = Glibc.write(descriptor, new, new.count) == new.count && ftruncate(descriptor, new.count) == 0
            try Self.check(isWritten && fsync(descriptor) == 0, "write", path)
        }
    }

    static func replacingMarkedLine(in bytes: [UInt8], with line: String?) -> [UInt8] {
        let newline = UInt8(ascii: "\n")
        var lines = bytes.split(separator: newline, omittingEmptySubsequences: false)
        let wanted: [ArraySlice<UInt8>] = (line ?? "").split(separator: "\n").map { ArraySlice(($0 + marker).utf8) }
        lines.removeAll { !wanted.contains($0) && $0.suffix(marker.utf8.count).elementsEqual(marker.utf8) }
        let missing: [ArraySlice<UInt8>] = wanted.filter { !lines.contains($0) }
        if !missing.isEmpty {
            if let last = lines.last, last.isEmpty { lines.removeLast() }
            lines += missing + [[]]
        }
        return Array(lines.joined(separator: [newline]))
    }

    mutating func remove(_ path: String) throws -> Outcome {
        removeTemporaries(of: path)
        guard Self.exists(path) else { return .unchanged }
        return try change { try Self.check((try? FileManager.default.removeItem(atPath: path)) != nil, "remove", path) }
    }

    /// The first of `PATH.saved`, `PATH.saved.2` and so on that is free.
    static func savedName(of path: String) -> String {
        var name = "\(path).saved"
        var number = 1
        while exists(name) {
            number += 1
            name = "\(path).saved.\(number)"
        }
        return name
    }

    mutating func save(_ path: String) throws -> Outcome {
        guard Self.exists(path) else { return .unchanged }
        return try change { try Self.check(rename(path, Self.savedName(of: path)) == 0, "rename", path) }
    }

    /// Undoes `createDirectory` and `write`, latest first.
    mutating func rollBack() throws {
        while let last = undo.popLast() {
            switch last {
            case .removeDirectory(let path): rmdir(path)
            case .removeFile(let path): unlink(path)
            case .restore(let path, let bytes, let status):
                try StateFile.write(bytes, to: path, mode: status.st_mode & 0o777)
                try Self.check(chown(path, status.st_uid, status.st_gid) == 0, "keep the owner of", path)
            }
        }
    }

    /// A write that was killed has left its temporary file, which may hold a secret.
    private func removeTemporaries(of path: String) {
        let directory: String = Self.parent(of: path)
        // The step itself reports a directory that cannot be used.
        guard !isDryRun, let names = try? FileManager.default.contentsOfDirectory(atPath: directory) else { return }
        for name in names where "\(directory)/\(name)".wholeMatch(of: /(.+)\.new-[0-9a-f]{8,16}/)?.1 == path[...] {
            unlink("\(directory)/\(name)")
        }
    }

    private mutating func change(_ body: () throws -> Void) rethrows -> Outcome {
        hasChanges = true
        guard !isDryRun else { return .planned }
        try body()
        return .done
    }

    private static func parent(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)]) }

    private static func check(_ succeeded: Bool, _ verb: String, _ path: String) throws(SetupError) {
        guard !succeeded else { return }
        let code = errno
        throw SetupError(
            code == EACCES || code == EPERM ? .denied : .unavailable, "cannot \(verb) \(path): \(String(cString: strerror(code)))"
        )
    }
}
