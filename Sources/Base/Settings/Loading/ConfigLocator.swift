/// Finds the configuration file: `--config`, `$GOTUNNEL_CONFIG`, `./config.yaml`, `/etc/gotunnel/config.yaml`.
package enum ConfigLocator {
    /// The variable that names the file.
    package static let variable = "GOTUNNEL_CONFIG"
    /// Where it is looked for when nothing names it, in order.
    package static let defaults = ["config.yaml", "/etc/gotunnel/config.yaml"]

    /// The path to load. An explicit path is used even if it does not exist: a typo must not load another file.
    package static func locate(argument: String?, in configEnvironment: ConfigEnvironment) throws(SettingsError) -> String {
        if let argument { return argument }
        if let named = configEnvironment.variable(variable) { return named }
        if let found = defaults.first(where: configEnvironment.files.exists) { return found }
        let places = defaults.joined(separator: " and ")
        throw SettingsError([
            Problem(
                file: "config.yaml", line: nil, key: nil, message: "no configuration: looked for \(places)",
                hint: "set this machine up with gotunnelctl init or gotunnelctl join, or name a file with --config")
        ])
    }
}
