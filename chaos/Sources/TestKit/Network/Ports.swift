import Foundation
import Synchronization

/// TCP ports in the network namespace of this process.
package enum Ports {
    /// Below the ephemeral range, so that no outgoing connection takes a port between its choice and its use.
    private static let range: Range<UInt16> = 21_000..<32_000
    private static let next = Mutex<UInt16>(.random(in: range))

    /// A port that is free on every address. It is handed out again only after all others.
    package static func free() throws -> Int {
        for _ in self.range {
            let port = self.next.withLock { next in
                next = next + 1 < self.range.upperBound ? next + 1 : self.range.lowerBound
                return next
            }
            if self.isFree(port) { return Int(port) }
        }
        throw TestError("no free port in \(self.range)")
    }

    /// Whether a socket listens on this port of 127.0.0.1. Does not connect, since the listener would notice that.
    package static func isListening(_ port: Int) -> Bool {
        let (local, listenState) = (String(format: "0100007F:%04X", port), "0A")
        guard let file = fopen("/proc/net/tcp", "r") else { return false }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 512)
        while fgets(&line, 512, file) != nil {
            let text = String(decoding: line.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            let fields = text.split(separator: " ")
            if fields.count > 3, fields[1] == local, fields[3] == listenState { return true }
        }
        return false
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { _ = close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
