import Addresses
import Support

struct DecodingContext {
    let role: Role
    let configEnvironment: ConfigEnvironment
    /// Whether referenced files are read, so that a missing one is reported with the line that names it.
    let readsFiles: Bool
    /// Whether the section is for the other program, whose environment is not available here.
    let isForeign: Bool
    /// Whether this is only a check, which must also report what a start would reject or warn about.
    let isCheck: Bool
}

/// Limits on durations and sizes common to both sections, and on lists that must fit into one message.
enum Bounds {
    /// Servers that one client may name, and peers of one server: as many as a server can announce.
    static let servers = 64
    /// Addresses that a server can announce for itself.
    static let advertised = 8
    /// Services per server: this many fit into one announcement even with the longest names.
    static let services = 200
    /// Exposures per client: this many fit into one registration even with the longest names.
    static let exposures = 254
    /// Routes per client: this many fit into one ROUTES frame.
    static let claims = 1_000
    /// Entries of `tokens`: with that many the file is at its size limit. `tokens_file` holds more.
    static let tokens = 10_000
    static let dial = Duration.milliseconds(10)...Duration.seconds(300)
    static let replayBuffer = (128 << 10)...(1 << 30)
    static let usualReplayBuffer = 16 << 20
    static let memoryBudget = (1 << 20)...(1 << 40)
}

extension Section {
    /// `name`, else the host name.
    func processName(_ context: DecodingContext) -> String {
        if let name = value("name", .processName.with(example: context.role == .server ? "controller-1" : "worker-1")) {
            return name
        }
        if has("name") { return "unnamed" }
        if let name = Names.processName(context.configEnvironment.hostName) { return name }
        report.problem(
            line, keyPath("name"),
            "it is not set, and the host name \(PrintableText.quoted(context.configEnvironment.hostName)) is not a valid name",
            "write name: \(Names.suggestion(for: context.configEnvironment.hostName))")
        return "unnamed"
    }

    /// `log_level`, `log_format`, `log_lang`.
    func logSettings() -> LogSettings {
        var log = LogSettings()
        log.level =
            value("log_level", .word(LogLevel.self, example: "info", also: ["warn": .warning, "fatal": .critical])) ?? log.level
        log.format = value("log_format", .word(LogFormat.self, example: "auto")) ?? log.format
        // The original gotunnel accepted any text here.
        if node("log_lang") != nil {
            report.notice(line(of: "log_lang"), keyPath("log_lang"), "messages are English; log_lang has no effect")
        }
        return log
    }

    /// `state_dir`, else the default of the role.
    func stateDirectory(_ context: DecodingContext) -> String {
        // Version 0.1.0 expanded nothing. Switching directories would make this a new installation, without its ports and its
        // vote.
        if case .text(let text, _)? = node("state_dir")?.content, text.hasPrefix("~") || text.contains("$"),
            context.configEnvironment.files.exists("\(text)/installation-id")
        {
            report.notice(
                line(of: "state_dir"), keyPath("state_dir"),
                "a directory literally named \(PrintableText.quoted(text)) holds state and stays in use; "
                    + "stop the process and move it to the intended path")
            return text
        }
        return value("state_dir", .path("/var/lib/gotunnel")) ?? context.configEnvironment.stateDirectory(for: context.role)
    }

    /// `admin`, and its TCP address with its source location.
    func adminSettings(_ context: DecodingContext) -> (settings: AdminSettings, address: Found<HostPort>?) {
        var settings = AdminSettings(socket: context.configEnvironment.adminSocket(for: context.role))
        guard let admin = section("admin") else { return (settings, nil) }
        settings.socket =
            admin.value("socket", .socketPath.with(example: "/run/gotunnel/\(context.role.rawValue).sock")) ?? settings.socket
        let example: String = context.role == .server ? "127.0.0.1:17080" : "127.0.0.1:17081"
        let address = admin.found("addr", .address(example, AddressForm(.localListener)))
        settings.address = address?.value
        let password = admin.secretSource("password", "password_file", context)
        settings.password = password?.value
        if let password, !admin.has("addr") {
            report.notice(password.line, password.path, "it has no effect without addr: the socket asks for no password")
        }
        admin.finish()
        return (settings, address)
    }

    /// `resume_window`: two durations, the shorter one first.
    func resumeWindow() -> ResumeWindow {
        var window = ResumeWindow()
        guard let parts = list("resume_window", .duration(.zero...Duration.seconds(3_600), example: "30s"), example: "[5s, 30s]")
        else { return window }
        guard parts.count == 2, parts[0].value <= parts[1].value else {
            // Invalid items have been reported already.
            if case .list(let items) = node("resume_window")?.content, items.count != parts.count { return window }
            report.problem(
                line(of: "resume_window"), keyPath("resume_window"), "expected two durations, the shorter one first",
                Hint.example("[5s, 30s]"))
            return window
        }
        window.withOtherLinks = parts[0].value
        window.alone = parts[1].value
        return window
    }

    func replayBuffer() -> Int? { value("replay_buffer", .size(Bounds.replayBuffer, example: "16MiB")) }

    /// `dial_timeout`, else its default.
    func dialTimeout(else normal: Duration) -> Duration { value("dial_timeout", .duration(Bounds.dial, example: "3s")) ?? normal }

    /// `congestion_control`, else `auto`.
    func congestionControl() -> String { value("congestion_control", .congestionControl) ?? "auto" }

    /// Reports a memory budget that cannot hold one session's replay buffer.
    func checkBudget(_ budget: Int, holds replayBuffer: Int?) {
        let replayBuffer = replayBuffer ?? Bounds.usualReplayBuffer
        guard budget < replayBuffer else { return }
        let key = has("limits") ? "limits" : "replay_buffer"
        report.problem(
            line(of: key), keyPath("limits") + ".memory_budget",
            "\(ByteSize.format(budget)) is less than replay_buffer, \(ByteSize.format(replayBuffer))",
            "write memory_budget: \(ByteSize.format(replayBuffer)) or more")
    }

    // MARK: Files and secrets

    /// `tls.provider`, and the `tls` section unless that is its only key: then it says nothing about certificates.
    func tlsSection() -> (provider: TLSProviderName, certificates: Section?) {
        guard let tls = section("tls") else { return (.default, nil) }
        let provider = tls.value("provider", .word(TLSProviderName.self, example: "openssl")) ?? .default
        return (provider, tls.keys == ["provider"] ? nil : tls)
    }

    /// The keys of `tls` that restrict which of the CA's certificates are accepted.
    func certificateRules() -> CertificateRules {
        CertificateRules(
            clusters: oneOrMore("cluster", .processName.with(example: "production"))?.map(\.value) ?? [],
            deniedNames: list("deny_names", .pattern)?.map(\.value) ?? [],
            deniedSerials: list("deny_serials", .serial, most: 10_000)?.map(\.value) ?? [])
    }

    /// The path under a key. With `readsFiles`, reports a file that cannot be read.
    func file(_ key: String, _ example: String, isPrivate: Bool = false, _ context: DecodingContext) -> String? {
        guard let found = filePath(key, example, context) else { return nil }
        guard context.readsFiles else { return found.value }
        if isPrivate {
            do { _ = try SecretSource.privateBytes(found.value, in: context.configEnvironment, limit: 1 << 20) } catch {
                report.problem(found.line, found.path, error.message, error.hint)
            }
        } else {
            do { _ = try context.configEnvironment.files.read(found.value, limit: 1 << 20) } catch {
                report.problem(found.line, found.path, "cannot read \(PrintableText.clean(found.value)): \(error)", error.hint)
            }
        }
        return found.value
    }

    /// A path that may begin with `$CREDENTIALS_DIRECTORY`, where systemd puts the secrets of a service.
    func filePath(_ key: String, _ example: String, _ context: DecodingContext) -> Found<String>? {
        guard let path = found(key, .path(example).expanding(.credentialPath)) else { return nil }
        let prefix = "$\(ConfigEnvironment.credentialsVariable)/"
        guard path.value.hasPrefix(prefix) else { return path }
        guard let file = context.configEnvironment.credential(named: path.value.dropFirst(prefix.count)) else {
            guard context.readsFiles else { return path }
            reportMissingCredentials(path)
            return nil
        }
        return Found(value: file, line: path.line, path: path.path)
    }

    /// Usually means that a service's file is being checked from a shell. Reported once per file.
    private func reportMissingCredentials(_ path: Found<String>) {
        let load = "LoadCredential=secret:/etc/gotunnel/secrets"
        let hint =
            "check it as the service sees it, with systemd-run -q --pipe --wait -p User=gotunnel -p \(load) gotunnelctl config check "
            + "FILE (absolute path), or with --without-files; if this is the service, its unit lacks \(load)"
        guard !report.problems.contains(where: { $0.hint == hint }) else { return }
        report.problem(
            path.line, path.path, "it names a systemd credential, but $CREDENTIALS_DIRECTORY is not set here", hint)
    }

    /// The secret of one of two keys, such as `token` and `token_file`; nil when neither is there (or both are: reported).
    func secretSource(_ inlineKey: String, _ fileKey: String, _ context: DecodingContext) -> Found<SecretSource>? {
        let inline = found(inlineKey, .secret).map { Found<SecretSource>(value: .inline($0.value), line: $0.line, path: $0.path) }
        let file = filePath(fileKey, "/etc/gotunnel/\(inlineKey)", context)
            .map { Found<SecretSource>(value: .file($0.value), line: $0.line, path: $0.path) }
        if has(inlineKey), has(fileKey) {
            report.problem(
                line(of: fileKey), keyPath(fileKey), "\(inlineKey) and \(fileKey) are both given", "remove one of the two")
            return nil
        }
        if let file, context.readsFiles {
            do { _ = try file.value.read(in: context.configEnvironment) } catch {
                report.problem(file.line, file.path, error.message, error.hint)
            }
        }
        return inline ?? file
    }

    /// Reports a weak token.
    func noteStrength(of source: Found<SecretSource>, weakAllowed: Bool, _ context: DecodingContext) {
        guard context.isWeak(source.value) else { return }
        let hint =
            "generate one with openssl rand -hex 32 or gotunnelctl token new (the same on both ends), or write allow_weak_token: true"
        if weakAllowed {
            report.notice(
                source.line, source.path, "this token is weak, but allow_weak_token permits it: anyone who guesses it can connect"
            )
        } else if context.isCheck {
            report.problem(source.line, source.path, "this token is weak", hint)
        } else {
            report.notice(source.line, source.path, "this token is weak, and will be rejected at startup: \(hint)")
        }
    }
}

extension DecodingContext {
    /// Whether the secret can be read here, and is weak.
    func isWeak(_ source: SecretSource) -> Bool {
        let isKnown = if case .inline = source { true } else { readsFiles }
        // A secret that cannot be read is reported where it is needed.
        guard isKnown, let secret = try? source.read(in: configEnvironment) else { return false }
        return !secret.isStrong
    }
}
