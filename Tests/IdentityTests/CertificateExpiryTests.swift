import FoundationEssentials
import Support
import Testing

@testable import Identity

@Suite struct CertificateExpiryTests {
    @Test(arguments: [
        (30 * day + 1, CertificateExpiry.Stage.distant), (30 * day, .near), (1, .near), (0, .near), (-1, .past),
    ])
    func theEndIsNearForThirtyDays(secondsLeft: Double, stage: CertificateExpiry.Stage) {
        let expiry = CertificateExpiry(.own, file: "client.crt", date: testTime)
        #expect(expiry.stage(at: testTime - secondsLeft) == stage)
    }

    /// Longer log values are truncated, which would drop the fix at the end.
    @Test(arguments: [CertificateExpiry.Holder.own, .authority])
    func theAdviceFitsIntoALogLine(holder: CertificateExpiry.Holder) {
        #expect(CertificateExpiry(holder, file: "", date: testTime).hint.utf8.count <= PrintableText.limit)
    }
}
