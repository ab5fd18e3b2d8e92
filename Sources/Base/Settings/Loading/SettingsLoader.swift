import Support

/// Settings read from a file, with the notices to log at startup.
package struct LoadedSettings<Settings: Sendable>: Sendable {
    /// The section that was asked for, complete.
    package let settings: Settings
    /// One line each, in the order of the file.
    package let notices: [Notice]
    /// The file, as the user named it.
    package let path: String
}

/// What a checked file holds.
package struct CheckedSettings: Sendable {
    /// The `server` section, if there is one.
    package let server: ServerSettings?
    /// The `client` section, if there is one.
    package let client: ClientSettings?
    /// One line each, in the order of the file.
    package let notices: [Notice]
}

/// Reads `config.yaml`. All problems found in it are thrown as one `SettingsError`.
package enum SettingsLoader {
    /// The largest configuration file, in bytes.
    package static let largestFile = 1 << 20

    /// Loads the `server` section and checks the secret files that it names. A `client` section in the same file must be
    /// valid too, unless it is the original gotunnel's.
    package static func loadServer(
        path: String, in configEnvironment: ConfigEnvironment
    ) throws(SettingsError) -> LoadedSettings<ServerSettings> {
        let file = try readWithDropIns(path, in: configEnvironment)
        let decoded = try FileDecoder(file, configEnvironment, wanted: .server, readsFiles: true).decode()
        guard let server = decoded.server else { throw missing(.server, file) }
        return LoadedSettings(settings: server, notices: decoded.notices, path: path)
    }

    /// Loads the `client` section and checks the secret files that it names. A `server` section in the same file must be
    /// valid too, unless it is the original gotunnel's.
    package static func loadClient(
        path: String, in configEnvironment: ConfigEnvironment
    ) throws(SettingsError) -> LoadedSettings<ClientSettings> {
        let file = try readWithDropIns(path, in: configEnvironment)
        let decoded = try FileDecoder(file, configEnvironment, wanted: .client, readsFiles: true).decode()
        guard let client = decoded.client else { throw missing(.client, file) }
        return LoadedSettings(settings: client, notices: decoded.notices, path: path)
    }

    /// Validates all sections of a file. Referenced files are read only with `readsFiles`: they may be unreadable for this
    /// user, or on another machine.
    package static func check(
        path: String, in configEnvironment: ConfigEnvironment, readsFiles: Bool = true
    ) throws(SettingsError) -> CheckedSettings {
        let file = try readWithDropIns(path, in: configEnvironment)
        return try FileDecoder(file, configEnvironment, wanted: nil, readsFiles: readsFiles, isCheck: true).decode()
    }

    /// As `check`, of a text that was read already; `name` stands for the file in messages.
    package static func check(
        text: String, name: String, dropIns: [String: String] = [:], in configEnvironment: ConfigEnvironment,
        readsFiles: Bool = false
    ) throws(SettingsError) -> CheckedSettings {
        var file = ConfigFile(name: name, text: text, isOpenToOthers: false)
        file.dropIns = dropIns.sorted { $0.key < $1.key }.map { ConfigFile(name: $0.key, text: $0.value, isOpenToOthers: false) }
        return try FileDecoder(file, configEnvironment, wanted: nil, readsFiles: readsFiles).decode()
    }

    /// For a text with both sections: the one that is valid on its own; nil if neither or both are.
    static func soleValidSection(text: String, name: String, in configEnvironment: ConfigEnvironment) -> CheckedSettings? {
        let file = ConfigFile(name: name, text: text, isOpenToOthers: false)
        let halves = Role.allCases.compactMap { role -> CheckedSettings? in
            // The caller has the errors of the whole file already.
            let half = try? FileDecoder(file, configEnvironment, wanted: role, readsFiles: false).decode()
            return (role == .server ? half?.server != nil : half?.client != nil) ? half : nil
        }
        return halves.count == 1 ? halves[0] : nil
    }

    /// The text of a configuration file.
    package static func text(of path: String, in configEnvironment: ConfigEnvironment) throws(SettingsError) -> String {
        try read(path, in: configEnvironment).text
    }

    private static func readWithDropIns(
        _ path: String, in configEnvironment: ConfigEnvironment
    ) throws(SettingsError) -> ConfigFile {
        var file = try read(path, in: configEnvironment)
        for dropIn in try DropIns.paths(of: path, in: configEnvironment.files) {
            file.dropIns.append(try read(dropIn, in: configEnvironment))
        }
        return file
    }

    private static func read(_ path: String, in configEnvironment: ConfigEnvironment) throws(SettingsError) -> ConfigFile {
        let contents: FileContents
        do {
            contents = try configEnvironment.files.read(path, limit: largestFile)
        } catch {
            throw SettingsError([Problem(file: path, line: nil, key: nil, message: "cannot be read: \(error)", hint: error.hint)])
        }
        guard let text = String(fileBytes: contents.bytes) else {
            let line = ConfigFile.lineOfFirstBadByte(contents.bytes)
            throw SettingsError([Problem(file: path, line: line, key: nil, message: "not UTF-8 text", hint: "save it as UTF-8")])
        }
        return ConfigFile(name: path, text: text, isOpenToOthers: contents.isReadableByOthers)
    }

    private static func missing(_ role: Role, _ file: ConfigFile) -> SettingsError {
        SettingsError([
            Problem(
                file: file.name, line: 1, key: role.rawValue, message: "the section is missing",
                hint: "see gotunnelctl config example \(role.rawValue)")
        ])
    }
}

/// The text of a configuration file.
struct ConfigFile {
    let name: String
    let text: String
    /// Whether the group or others may read it.
    let isOpenToOthers: Bool
    var dropIns: [ConfigFile] = []

    /// Whether it has more than comments and blank lines.
    var hasSettings: Bool {
        text.split(whereSeparator: \.isNewline).contains { line in
            let rest = line.drop(while: \.isWhitespace)
            return !rest.isEmpty && !rest.hasPrefix("#") && rest != "---"
        }
    }

    /// The line of the first byte that is not UTF-8.
    static func lineOfFirstBadByte(_ bytes: [UInt8]) -> Int {
        // Lines are whole in UTF-8 text, so the first line that is not valid by itself holds the byte.
        let lines = bytes.split(separator: 0x0a, omittingEmptySubsequences: false)
        return 1 + (lines.firstIndex { String(validating: $0, as: UTF8.self) == nil } ?? 0)
    }
}

/// Decodes one file: the document, then its sections.
private struct FileDecoder {
    let file: ConfigFile
    let configEnvironment: ConfigEnvironment
    /// The section that the process needs; nil when all are checked alike.
    let wanted: Role?
    let readsFiles: Bool
    let isCheck: Bool

    init(_ file: ConfigFile, _ configEnvironment: ConfigEnvironment, wanted: Role?, readsFiles: Bool, isCheck: Bool = false) {
        self.isCheck = isCheck
        self.file = file
        self.configEnvironment = configEnvironment.findingSecrets(beside: file.name)
        self.wanted = wanted
        self.readsFiles = readsFiles
    }

    func decode() throws(SettingsError) -> CheckedSettings {
        let report = Report(file: file.name)
        Lookalike.check(file.text, report: report)
        guard report.count == 0, let root = ConfigDocument.parse(file.text, report: report),
            let top = Section(try addDropIns(to: root, report), path: "", line: 1, report: report)
        else {
            try report.throwProblems()
            throw SettingsError([
                Problem(file: file.name, line: 1, key: nil, message: "it cannot be parsed", hint: "compare it with an example")
            ])
        }
        let server = section(.server, of: top).map { ServerDecoder($0, context(.server)).decode() }
        let client = section(.client, of: top).map { ClientDecoder($0, context(.client)).decode() }
        top.finish(elsewhere: SettingsKeys.place)
        if !top.has("server"), !top.has("client"), report.count == 0 {
            report.problem(1, nil, "neither a server nor a client section", "see gotunnelctl config example server (or client)")
        }
        try report.throwProblems()
        checkSecrets(server, report, line: top.line(of: "server"))
        try report.throwProblems()
        noteOpenFile(server, client, report, top)
        let notices = report.notices.enumerated().sorted { ($0.element.line, $0.offset) < ($1.element.line, $1.offset) }.map(
            \.element)
        return CheckedSettings(server: server, client: client, notices: notices.filter(isWanted))
    }

    private func addDropIns(to root: ConfigNode, _ report: Report) throws(SettingsError) -> ConfigNode {
        var merged = root
        for dropIn in file.dropIns where dropIn.hasSettings {
            let own = Report(file: dropIn.name)
            Lookalike.check(dropIn.text, report: own)
            let node = own.count == 0 ? ConfigDocument.parse(dropIn.text, report: own) : nil
            // Reports a document that is not a mapping, and repeated sections.
            _ = node.flatMap { Section($0, path: "", line: 1, report: own) }
            try own.throwProblems()
            if let node { merged = merged.overlaid(by: node.shifted(by: report.add(dropIn: dropIn.name))) }
        }
        return merged
    }

    /// The section of a role. The other program's section is skipped if it could be the original gotunnel's, whose template
    /// had both, with only one filled in.
    private func section(_ role: Role, of top: Section) -> Section? {
        guard let section = top.section(role.rawValue) else { return nil }
        let isNeeded = wanted == nil || wanted == role
        section.variables = Variables(configEnvironment: configEnvironment, isForeign: !isNeeded)
        return isNeeded || !section.isOriginal(role) ? section : nil
    }

    private func context(_ role: Role) -> DecodingContext {
        let isForeign = (wanted ?? role) != role
        return DecodingContext(
            role: role, configEnvironment: configEnvironment, readsFiles: readsFiles && !isForeign, isForeign: isForeign,
            isCheck: isCheck)
    }

    /// Drops notices about the other program's section.
    private func isWanted(_ notice: Notice) -> Bool {
        guard let wanted else { return true }
        return notice.key == wanted.rawValue || notice.key.hasPrefix("\(wanted.rawValue).")
    }

    /// Rejects a cluster secret that equals a token: any client could then join as a peer.
    private func checkSecrets(_ server: ServerSettings?, _ report: Report, line: Int) {
        guard let server, let cluster = server.cluster else { return }
        func isKnown(_ source: SecretSource) -> Bool { if case .inline = source { true } else { context(.server).readsFiles } }
        // A secret that cannot be read is reported where it is needed.
        let tokens = Set(server.tokens.map(\.source).filter(isKnown).compactMap { try? $0.read(in: configEnvironment) })
        let secrets = cluster.secrets.filter(isKnown).compactMap { try? $0.read(in: configEnvironment) }
        guard secrets.contains(where: tokens.contains) else { return }
        report.problem(
            line, "server.cluster", "a cluster secret is the same as a token", "generate another with openssl rand -hex 32")
    }

    /// Warns if a file with an inline secret is readable by others. Not an error, because the original gotunnel allowed it.
    private func noteOpenFile(_ server: ServerSettings?, _ client: ClientSettings?, _ report: Report, _ top: Section) {
        // Which file holds the secret is not known here, so a private one is given the benefit of the doubt.
        guard file.isOpenToOthers, file.dropIns.allSatisfy(\.isOpenToOthers) else { return }
        func isInline(_ source: SecretSource?) -> Bool { if case .inline = source { true } else { false } }
        let path = PrintableText.clean(file.name)
        let text = "the file contains a secret and is readable by other users; run chmod 600 \(path), or use token_file"
        let serverSecrets = (server?.tokens.map(\.source) ?? []) + (server?.cluster?.secrets ?? [])
        if serverSecrets.contains(where: isInline) { report.notice(top.line(of: "server"), "server", text) }
        if isInline(client?.token) { report.notice(top.line(of: "client"), "client", text) }
        if case .url(let url, _) = client?.proxy, url.password != nil {
            report.notice(top.line(of: "client"), "client.proxy", text.replacing("token_file", with: "proxy_password_file"))
        }
        for (role, admin) in [("server", server?.admin), ("client", client?.admin)] where isInline(admin?.password) {
            report.notice(top.line(of: role), "\(role).admin.password", text.replacing("token_file", with: "password_file"))
        }
    }
}
