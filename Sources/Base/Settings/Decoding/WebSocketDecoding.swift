import Support

extension Section {
    private static let mostHeaders = 16
    /// The handshake sets these, or they would announce a body.
    private static let reservedHeaders = ["host", "upgrade", "connection", "content-length", "transfer-encoding"]

    /// `websocket_headers`: a mapping from header names to a text or `{file: PATH}`.
    func webSocketHeaders(_ context: DecodingContext) -> WebSocketHeaders {
        let key = "websocket_headers"
        var headers = WebSocketHeaders()
        // The usual message would show the text, which probably has the secret in it.
        if case .text? = node(key)?.content {
            report.problem(line(of: key), keyPath(key), "expected a mapping, found text", Hint.example("{X-Gateway-Key: VALUE}"))
            return headers
        }
        guard let section = section(key) else { return headers }
        guard section.keys.count <= Self.mostHeaders else {
            report.problem(
                section.line, section.path, "expected at most \(Self.mostHeaders) headers, found \(section.keys.count)",
                "remove some")
            return headers
        }
        for name in section.keys where headers.sources[name] == nil && section.accepts(headerName: name, beside: headers) {
            headers.sources[name] = section.headerSource(name, context)
        }
        if context.readsFiles {
            do { _ = try headers.resolved(in: context.configEnvironment) } catch {
                report.problem(section.line, section.path, error.message, error.hint)
            }
        }
        return headers
    }

    private func accepts(headerName name: String, beside others: WebSocketHeaders) -> Bool {
        let lowercased = name.lowercased()
        if name.isEmpty || !name.utf8.allSatisfy({ $0.isASCIILetterOrDigit || "-_.".utf8.contains($0) }) {
            // Not shown, because without a space after the colon it includes the value.
            report.problem(
                line(of: name), path, "a header's name has other characters than letters, digits, - _ and .", "write NAME: VALUE")
        } else if Self.reservedHeaders.contains(lowercased) || lowercased.hasPrefix("sec-websocket-") {
            report.problem(line(of: name), keyPath(name), "this header belongs to the WebSocket handshake", "remove it")
        } else if others.sources.keys.contains(where: { $0.lowercased() == lowercased }) {
            report.problem(line(of: name), keyPath(name), "this header is given twice", "remove one of the two")
        } else {
            return true
        }
        return false
    }

    private func headerSource(_ name: String, _ context: DecodingContext) -> WebSocketHeaders.Source? {
        guard case .mapping? = node(name)?.content, let entry = section(name) else {
            return value(name, .headerValue).map { .text($0) }
        }
        let file = entry.filePath("file", "/etc/gotunnel/gateway-key", context)
        if entry.keys.isEmpty { report.problem(entry.line, entry.path, "it has no value", "write a text, or {file: PATH}") }
        entry.finish()
        return file.map { .file($0.value) }
    }
}

extension Rule where Value == Secret {
    fileprivate static let headerValue = Rule("one line of printable ASCII", example: "\"${GATEWAY_KEY}\"", isSecret: true) {
        text, _ in
        WebSocketHeaders.value(text).map { .success($0) } ?? .failure(Rejection())
    }
}
