import Doctor
import StateFiles
import Support

extension DoctorCommand {
    /// Writes the file of `--bundle`, for its owner alone: it has no secret, but it describes the network.
    func writeBundle(to path: String, with report: DoctorReport, timeout: Duration) async throws {
        // The report says why there is no configuration.
        let files: [ConfigurationCheck] = ((try? ConfigSource.locate(self.config)) ?? []).map {
            ConfigurationCheck(path: $0, in: ConfigSource.configEnvironment(of: $0))
        }
        let text: String = await BugReport(on: files, timeout: timeout).text(with: report)
        try StateFile.write(Array(text.utf8), toUserPath: path, mode: 0o600)
        Console.remark("Wrote \(PrintableText.clean(path)). It has names and addresses, so read it before you publish it.")
    }
}
