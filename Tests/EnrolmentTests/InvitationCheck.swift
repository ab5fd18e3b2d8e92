import ClusterRecords
import Enrolment
import FoundationEssentials
import Identity

/// Reads any bytes as an invitation, as the fields of one with a correct checksum, and as the cluster's records.
package enum InvitationCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        if let record = InvitationRecord(input), InvitationRecord(record.bytes) != record {
            return "an invitation's record changed"
        }
        if let record = MachineRecord(input), MachineRecord(record.bytes) != record { return "a machine's record changed" }
        if let record = ServerKeyRecord(input), ServerKeyRecord(record.bytes) != record { return "a server's record changed" }
        let base64 = Data(input + Digest.sha256(input).prefix(4)).base64EncodedString()
        let checksummed = "gtj1_" + base64.replacing("+", with: "-").replacing("/", with: "_").replacing("=", with: "")
        for text in [String(decoding: input, as: UTF8.self), checksummed] {
            guard let invitation = try? Invitation(parsing: text) else { continue }
            guard invitation.addresses.count <= Invitation.addressLimit else { return "too many addresses" }
            guard (try? Invitation(parsing: invitation.text))?.text == invitation.text else { return "an invitation changed" }
        }
        return nil
    }
}
