import StateFiles
import Testing

@Suite struct VersionedFileTests {
    struct Document: VersionedDocument, Equatable {
        var version = 1
        var range: String
        var isValid: Bool { !self.range.isEmpty }
    }

    let directory: TemporaryDirectory
    let file: VersionedFile<Document>

    init() throws {
        self.directory = try TemporaryDirectory()
        self.file = VersionedFile("file", in: self.directory.path)
    }

    @Test func writesSortedKeysForTheOwnerAlone() throws {
        try self.file.save(Document(range: "10.0.0.0/8"))
        #expect(try StateFile.read(self.file.path)?.text == "{\n  \"range\" : \"10.0.0.0/8\",\n  \"version\" : 1\n}\n")
        #expect(try self.file.load(as: .secret()) == Document(range: "10.0.0.0/8"))
    }

    @Test func aMissingOrEmptyFileCanBeNone() throws {
        #expect(try self.file.load() == nil)
        try self.directory.put("", at: "file", mode: 0o600)
        #expect(try self.file.load(mayBeEmpty: true) == nil)
    }

    @Test(arguments: ["", "{", #"{"version":2,"range":"a"}"#, #"{"version":1,"range":""}"#])
    func namesTheFileAndTheRemedy(text: String) throws {
        try self.directory.put(text, at: "file", mode: 0o600)
        let problem = #expect(throws: StateProblem.self) { try self.file.load(hint: "restore it") }
        #expect(problem?.description == "\(self.file.path) is damaged or of a newer version: restore it")
    }
}
