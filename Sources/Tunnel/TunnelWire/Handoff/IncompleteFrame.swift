import NIOCore

/// A sequenced frame that was only partly received when its link broke. The next link continues it.
package struct IncompleteFrame: Equatable, Sendable {
    package var header: FrameHeader
    /// Bytes of the payload that are still to come, 1 or more.
    package var missing: Int
    /// The start of the payload; empty for DATA, which is forwarded as it arrives, and for a skipped frame.
    package var gathered: ByteBuffer

    package init(header: FrameHeader, missing: Int, gathered: ByteBuffer) {
        self.header = header
        self.missing = missing
        self.gathered = gathered
    }

    /// Bytes of the frame that have been counted as received, its header included.
    package var taken: Int { Limits.frameHeader + self.header.length - self.missing }

    /// Why a decoder cannot continue this frame; nil if it can.
    package var fault: String? {
        guard self.header.isSequenced else { return "an incomplete frame that is not sequenced" }
        do throws(WireError) { try self.header.check() } catch { return "an incomplete frame: \(error)" }
        guard (1...max(1, self.header.length)).contains(self.missing), self.header.length > 0 else {
            return "an incomplete frame of \(self.header.length) bytes that lacks \(self.missing)"
        }
        let isGathered = self.header.type != .data && self.header.type != nil
        guard self.gathered.readableBytes == (isGathered ? self.header.length - self.missing : 0) else {
            return "an incomplete frame that lacks \(self.missing) of \(self.header.length) bytes, with "
                + "\(self.gathered.readableBytes) bytes gathered"
        }
        return nil
    }
}

extension IncompleteFrame {
    /// Optional, sequenced, and permanently reserved. A frame of unknown type is frozen as this type: its start was skipped, so a
    /// newer program that knows the type must skip the rest too.
    package static let skippedCode: UInt8 = 0xBF
}
