import Glibc
import StateFiles
import Support
import Testing

@testable import Identity

@Suite struct StateFileTests {
    let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test func aMissingFileIsNoError() throws {
        #expect(try StateFile.read(directory.file("none")) == nil)
        #expect(try StateFile.read(directory.file("none/deeper")) == nil)
    }

    @Test(arguments: [0o600, 0o400, 0o700] as [mode_t])
    func secretsOfTheOwnerAloneAreRead(mode: mode_t) throws {
        try directory.put("secret", at: "file", mode: mode)
        #expect(try StateFile.read(directory.file("file"))?.text == "secret")
    }

    /// The kubelet mounts a Secret or a persistent volume like this in a pod with `fsGroup`.
    @Test func theGroupOfAVolumeMayRead() throws {
        let volume = try TemporaryDirectory()
        try volume.put("a", at: "key", mode: 0o440)
        #expect(try StateFile.read(volume.file("key"))?.text == "a")
        try volume.put("b", at: "id", mode: 0o660)
        #expect(problem { _ = try StateFile.read(volume.file("id")) }?.kind == .tooOpen)
        #expect(chmod(volume.path, 0o2770) == 0)
        #expect(try StateFile.read(volume.file("id"))?.text == "b")
    }

    @Test(arguments: [0o640, 0o604, 0o644, 0o620, 0o602, 0o601, 0o610] as [mode_t])
    func secretsThatOthersMayTouchAreRefused(mode: mode_t) throws {
        try directory.put("secret", at: "file", mode: mode)
        let refusal = problem { _ = try StateFile.read(directory.file("file")) }
        #expect(refusal?.kind == .tooOpen)
        #expect(refusal?.description.contains("0" + String(mode, radix: 8)) == true)
        #expect(refusal?.description.contains("chmod 600") == true)
        #expect(try StateFile.read(directory.file("file"), as: .open)?.text == "secret")
    }

    @Test func onlyTheCredentialsDirectoryIsExempt() throws {
        try directory.put("secret", at: "file", mode: 0o644)
        let path = directory.file("file")
        for exempt in [directory.path, directory.path + "/"] {
            #expect(try StateFile.read(path, as: .secret(exempt: exempt))?.text == "secret")
        }
        for exempt in ["", "/nowhere", String(directory.path.dropLast()), directory.path + "/x"] {
            #expect(problem { _ = try StateFile.read(path, as: .secret(exempt: exempt)) }?.kind == .tooOpen, "\(exempt)")
        }
        let roundabout = "\(directory.path)/credentials/../file"
        try StateFile.makeDirectory(directory.file("credentials"))
        let exempt = directory.file("credentials")
        #expect(problem { _ = try StateFile.read(roundabout, as: .secret(exempt: exempt)) }?.kind == .tooOpen)
    }

    @Test func whatIsNoOrdinaryFileIsRefused() throws {
        #expect(mkfifo(directory.file("fifo"), 0o600) == 0)
        #expect(problem { _ = try StateFile.read(directory.file("fifo")) }?.kind == .damaged)
        #expect(problem { _ = try StateFile.read(directory.path) }?.kind == .damaged)
        try directory.put(String(repeating: "x", count: StateFile.maximumSize), at: "largest")
        #expect(try StateFile.read(directory.file("largest"))?.bytes.count == StateFile.maximumSize)
        try directory.put(String(repeating: "x", count: StateFile.maximumSize + 1), at: "too-large")
        #expect(problem { _ = try StateFile.read(directory.file("too-large")) }?.kind == .damaged)
    }

    @Test func writingReplacesInOneStepAndLeavesNothingElse() throws {
        try directory.put("old", at: "file", mode: 0o644)
        try StateFile.write(Array("new".utf8), to: directory.file("file"), mode: 0o600)
        #expect(try directory.text("file") == "new")
        #expect(directory.mode("file") == 0o600)
        // More than the usual umask allows: the mode must be exactly as requested.
        try StateFile.write([], to: directory.file("empty"), mode: 0o666)
        #expect(directory.mode("empty") == 0o666)
        #expect(try directory.names() == ["empty", "file"])
    }

    @Test func aFailedWriteLeavesNothingBehind() throws {
        #expect(problem { try StateFile.write([1], to: directory.file("none/file"), mode: 0o600) }?.kind == .system)
        try StateFile.makeDirectory(directory.file("taken"))
        let refusal = problem { try StateFile.write([1], to: directory.file("taken"), mode: 0o600) }
        #expect(refusal?.kind == .system)
        #expect(refusal?.description.contains(directory.file("taken")) == true)
        #expect(try directory.names() == ["taken"])
    }

    @Test func directoriesAreMadeForTheOwnerAlone() throws {
        try StateFile.makeDirectory(directory.file("a/b/c"))
        for name in ["a", "a/b", "a/b/c"] { #expect(directory.mode(name) == 0o700) }
        #expect(throws: Never.self) { try StateFile.makeDirectory(directory.file("a/b/c")) }
        try directory.put("", at: "file")
        #expect(problem { try StateFile.makeDirectory(directory.file("file/d")) }?.kind == .system)
    }
}

@Suite struct IdentifierTests {
    let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test func textAndBytesAgree() throws {
        let text = "000102030405060708090a0b0c0d0eff"
        let id = try #require(InstallationID(hex: text))
        #expect(id.description == text)
        #expect(id.bytes == Array(0...14) + [0xFF])
        #expect(InstallationID(hex: text.uppercased()) == id)
        for wrong in ["", String(text.dropLast()), text + "0", text + "00", text.replacing("ff", with: "fg")] {
            #expect(InstallationID(hex: wrong) == nil, "\(wrong)")
        }
    }

    @Test func generatedOnesDiffer() {
        var generator = SeededGenerator(seed: 11)
        #expect(Set((0..<100).map { _ in InstallationID.generate(using: &generator) }).count == 100)
    }

    @Test func anInstallationKeepsItsID() throws {
        var generator = SeededGenerator(seed: 12)
        let state = directory.file("state")
        let first = try InstallationID.loadOrCreate(directory: state, using: &generator)
        let second = try InstallationID.loadOrCreate(directory: state, using: &generator)
        #expect(first == second)
        #expect(TemporaryDirectory.mode(at: state) == 0o700)
        #expect(directory.mode("state/installation-id") == 0o600)
        #expect(try directory.text("state/installation-id") == "\(first)\n")
    }

    @Test(arguments: [
        "", "\n", "000102030405060708090a0b0c0d0e", "no id at all, but 32 characters",
    ])
    func aDamagedIDIsRebuilt(text: String) throws {
        try directory.put(text, at: InstallationID.fileName)
        var (generator, reports) = (SeededGenerator(seed: 13), 0)
        let id = try InstallationID.loadOrCreate(directory: directory.path, using: &generator) { _ in reports += 1 }
        #expect(try InstallationID.load(directory: directory.path) == id && reports == 1)

        try directory.put(text, at: InstallationID.fileName)
        let known = [UInt8](repeating: 7, count: 16)
        #expect(try InstallationID.loadOrCreate(directory: directory.path, recovering: known, using: &generator).bytes == known)
    }

    @Test func anOpenIDIsRefused() throws {
        try directory.put("000102030405060708090a0b0c0d0eff\n", at: InstallationID.fileName, mode: 0o644)
        var generator = SeededGenerator(seed: 14)
        #expect(throws: StateProblem.self) { try InstallationID.loadOrCreate(directory: directory.path, using: &generator) }
    }

    /// The check before an upgrade may run on a directory that does not exist yet or cannot be created.
    @Test func aTryLeavesNothingBehind() throws {
        try StateFile.tryWriting(into: directory.file("one/two/three"))
        #expect(!StateFile.exists(directory.file("one")))
        try StateFile.tryWriting(into: directory.path)
        #expect(!StateFile.exists(directory.file("write-test")))
        try directory.put("text", at: "file")
        #expect(problem { try StateFile.tryWriting(into: directory.file("file/deeper")) }?.kind == .system)
        #expect(try directory.text("file") == "text")
    }
}
