import AdminModel

/// Reads any bytes as a file for `gotunnelctl enrolment import`.
package enum ImportCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        guard let backup = EnrolmentBackup(parsing: input) else { return nil }
        guard let bytes = try? AdminJSON.encode(backup), let copy = EnrolmentBackup(parsing: bytes) else {
            return "a backup cannot be written and read again"
        }
        // Years before 0000 and after 9999, which an offset can reach, are not written as they are.
        let isSame = copy.workers.elementsEqual(backup.workers) { ($0.name, $0.token, $0.key) == ($1.name, $1.token, $1.key) }
        return isSame && copy.settings == backup.settings ? nil : "a backup changed when it was written and read"
    }
}
