import Addresses
import Support

extension Section {
    /// `proxy`, with `proxy_password` or `proxy_password_file`.
    func proxySettings(_ context: DecodingContext) -> ProxySettings {
        let proxy = value("proxy", .proxy)
        let password = value("proxy_password", .proxyPassword)
        let file = filePath("proxy_password_file", "/etc/gotunnel/proxy-password", context)
        if !has("proxy"), !context.isForeign {
            do { _ = try ProxyPolicy(context.configEnvironment) } catch { report.notice(line, keyPath("proxy"), "\(error)") }
        }
        let keys = ["proxy_password", "proxy_password_file"].filter(has)
        // An invalid proxy has been reported already.
        guard let key = keys.last, proxy != nil || !has("proxy") else { return proxy ?? .environment }
        guard case .url(var url, _)? = proxy, url.user != nil else {
            report.problem(
                line(of: key), keyPath(key), "a password needs a proxy with a user name", "write proxy: http://USER@HOST:PORT")
            return .direct
        }
        if keys.count > 1 || url.password != nil {
            report.problem(line(of: key), keyPath(key), "the proxy's password is given twice", "remove one of the two")
        }
        url.password = password
        let settings = ProxySettings.url(url, passwordFile: file?.value)
        if let file, context.readsFiles {
            do { _ = try settings.policy(in: context.configEnvironment) } catch {
                report.problem(file.line, file.path, error.message, error.hint)
            }
        }
        return settings
    }
}

extension Rule where Value == ProxySettings {
    fileprivate static let proxy = Rule("a URL or none", example: "http://proxy.example.org:3128", isSecret: true) { text, _ in
        Result { () throws(ProxyURL.ParseError) in try ProxySettings(text) }
            .mapError { Rejection(message: $0.message, hint: $0.hint) }
    }
}

extension Rule where Value == Secret {
    fileprivate static let proxyPassword = Rule(
        "one line of at most \(ProxyURL.longestCredential) bytes", example: "\"${PROXY_PASSWORD}\"", isSecret: true
    ) { text, _ in
        ProxyURL.credential(text.utf8).map { .success(Secret($0)) } ?? .failure(Rejection())
    }
}
