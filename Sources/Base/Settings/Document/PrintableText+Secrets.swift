import Support

extension PrintableText {
    /// The line without the words that have the shape of a token, an invitation, a key or a JWT, and without the paths of URLs.
    /// A front may admit whoever knows its path.
    package static func withoutSecrets(_ line: String) -> String {
        line.split(separator: " ", omittingEmptySubsequences: false).map { Self.withoutSecret(String($0)) }.joined(separator: " ")
    }

    private static func withoutSecret(_ word: String) -> String {
        // Most words of a large ruleset are too short to be worth a search.
        guard word.utf8.count > 4 else { return word }
        if Self.looksLikeSecret(word) || word.contains("gtj1_") || word.contains("eyJ") { return ConfigOutline.withheld }
        guard let scheme = word.firstRange(of: "://"),
            let end = word[scheme.upperBound...].firstIndex(where: { "/?#".contains($0) }),
            word[end...].contains(where: { $0.isLetter || $0.isNumber })
        else { return word }
        return "\(word[..<end])/\(ConfigOutline.withheld)"
    }
}
