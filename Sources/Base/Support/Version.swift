/// The version that all programs report in `--version`, status and metrics.
package enum Version {
    /// Semantic version, `major.minor.patch`.
    package static let current = "0.5.0"
}
