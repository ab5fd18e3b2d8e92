import Support

/// Decodes `cluster.etcd`.
struct EtcdDecoder {
    let section: Section
    let context: DecodingContext
    private var report: Report { section.report }

    init(_ section: Section, _ context: DecodingContext) {
        self.section = section
        self.context = context
    }

    /// - Parameter isSelected: `engine` is `etcd`. Otherwise the section is not validated, because version 0.1.0 ignored it.
    func decode(isSelected: Bool) -> EtcdSettings {
        let endpoints = section.list("endpoints", isSelected ? .etcdEndpoint : .argument, most: isSelected ? 16 : 1_000) ?? []
        let etcd = EtcdSettings(
            endpoints: endpoints.compactMap { EtcdSettings.endpoint($0.value) },
            ca: section.file("ca", "/etc/gotunnel/etcd-ca.crt", context),
            certificate: section.file("certificate", "/etc/gotunnel/etcd.crt", context),
            key: section.file("key", "/etc/gotunnel/etcd.key", isPrivate: true, context),
            prefix: section.value("prefix", isSelected ? .etcdPrefix : .argument) ?? EtcdSettings.defaultPrefix,
            user: section.value("user", .argument.with(example: "gotunnel")),
            password: section.secretSource("password", "password_file", context)?.value)
        if isSelected { validate(endpoints) }
        section.finish()
        return etcd
    }

    private func validate(_ endpoints: [Found<String>]) {
        if endpoints.isEmpty, !section.hasItems("endpoints") {
            report.problem(
                section.line(of: "endpoints"), section.keyPath("endpoints"), "there is no endpoint",
                Hint.addition("endpoints: [\(Rule.etcdEndpoint.example)]"))
        }
        report.duplicates(endpoints, what: "the endpoint", hint: "remove one of the two", same: ==)
        for endpoint in endpoints where endpoint.value.hasPrefix("http://") {
            report.notice(endpoint.line, endpoint.path, "the workers' credentials go to etcd unencrypted; use https://")
        }
        let hasPassword = section.has("password") || section.has("password_file")
        require("key", section.has("key"), with: "certificate", section.has("certificate"))
        require("password_file", hasPassword, with: "user", section.has("user"))
    }

    private func require(_ one: String, _ hasOne: Bool, with other: String, _ hasOther: Bool) {
        guard hasOne != hasOther else { return }
        let (missing, given) = hasOne ? (other, one) : (one, other)
        report.problem(section.line(of: given), section.keyPath(missing), "it is needed with \(given)", "write both or neither")
    }
}

extension Rule where Value == String {
    /// The scheme and the port are required: etcd serves either scheme on 2379, and a proxy before it uses the scheme's port.
    package static let etcdEndpoint = Rule("a URL with a port and no path", example: "\"https://10.0.0.21:2379\"") { text, _ in
        if let endpoint = EtcdSettings.endpoint(text) { return .success(endpoint) }
        let url: String = (text.contains("://") ? "" : "https://") + text.trimming("/")
        let meant: String? = EtcdSettings.endpoint(url) ?? EtcdSettings.endpoint(url + ":2379")
        return .failure(Rejection(suggestion: PrintableText.looksLikeSecret(text) ? nil : meant.map { "\"\($0)\"" }))
    }

    static let etcdPrefix = Rule("a prefix that ends with /", example: EtcdSettings.defaultPrefix) { text in
        EtcdSettings.isValid(prefix: text) ? text : nil
    }
}
