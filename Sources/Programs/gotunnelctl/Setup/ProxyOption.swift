import ArgumentParser
import Provisioning
import Settings

/// `--proxy` of `gotunnelctl join`.
struct ProxyOption: ParsableArguments {
    // Not parsed by ArgumentParser, whose errors would repeat a password.
    @Option(
        name: .customLong("proxy"),
        help: ArgumentHelp(
            "Reach the controllers through this proxy, now and in the configuration: http://[USER:PASSWORD@]HOST:PORT, "
                + "https://..., socks5://... or none. By default $HTTPS_PROXY or $ALL_PROXY, which sudo does not pass on.",
            valueName: "url"))
    private var text: String?

    /// Nil without the option.
    func settings(for existing: Installation) throws(SetupError) -> ProxySettings? {
        guard let text else { return nil }
        guard existing.role == .client else {
            throw SetupError(.usage, "the invitation is for a controller, which reaches its peers directly; remove --proxy")
        }
        do { return try ProxySettings(text) } catch { throw SetupError(.usage, "--proxy: \(error)") }
    }
}
