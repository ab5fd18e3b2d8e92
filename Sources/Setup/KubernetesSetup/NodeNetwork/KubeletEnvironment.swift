/// The file from which kubeadm's unit takes `KUBELET_EXTRA_ARGS`. Pure.
struct KubeletEnvironment {
    let text: String

    private static let variable = "KUBELET_EXTRA_ARGS"

    /// The value of the last `--node-ip`, which is the one that counts.
    var nodeIP: String? { self.value.flatMap { self.text[$0.range].matches(of: Self.flag).last }.map { String($0.2) } }

    /// Changes nothing else.
    /// - Parameter nodeIP: nil removes the flag.
    func setting(_ nodeIP: String?) -> String {
        let new: String = nodeIP.map { "--node-ip=\($0)" } ?? ""
        guard let (range, isQuoted) = self.value else {
            guard nodeIP != nil else { return self.text }
            return self.text + (self.text.last?.isNewline == false ? "\n" : "") + "\(Self.variable)=\(new)\n"
        }
        var value = String(self.text[range])
        if self.nodeIP != nil {
            value.replace(Self.flag) { nodeIP == nil ? "" : $0.1 + new }
        } else if nodeIP != nil {
            // systemd needs no quotes around several words, but a shell that reads the file does.
            let quote: String = isQuoted || value.isEmpty || value.contains(where: "\"'\\".contains) ? "" : "\""
            value = quote + value + (value.isEmpty ? "" : " ") + new + quote
        }
        return String(self.text[..<range.lowerBound] + value + self.text[range.upperBound...])
    }

    private static var flag: Regex<(Substring, Substring, Substring)> { /([ \t]*)--node-ip(?:=|[ \t]+)([^\s"'\\]*)/ }

    /// Of the last assignment, without its quotes. It may span lines.
    private var value: (range: Range<String.Index>, isQuoted: Bool)? {
        let assignment = /(?m)^[ \t]*KUBELET_EXTRA_ARGS[ \t]*=[ \t]*(?:"((?:[^"\\]|\\\R|\\.)*)"|'([^']*)'|((?:\\\R|.)*))/
        guard let match = self.text.matches(of: assignment).last, let value = match.1 ?? match.2 ?? match.3 else { return nil }
        return (value.startIndex..<value.endIndex, match.3 == nil)
    }
}

/// What `join` has done to that file, so that it can be undone.
struct KubeletEdit: Codable, Equatable {
    let path: String
    /// Nil if there was no file.
    let original: String?
    let address: String

    var text: String { KubeletEnvironment(text: self.original ?? "").setting(self.address) }

    /// The file without this edit, but with the operator's later ones; nil if it is to be removed.
    func undone(in current: String?) -> String? {
        guard let current else { return nil }
        guard current != self.text else { return self.original }
        let environment = KubeletEnvironment(text: current)
        guard environment.nodeIP == self.address else { return current }
        return environment.setting(KubeletEnvironment(text: self.original ?? "").nodeIP)
    }
}
