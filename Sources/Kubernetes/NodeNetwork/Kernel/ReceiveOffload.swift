import CNetlink
import Glibc

/// The kernel's GRO for the device. It joins TCP segments only if the device has a `gro_flush_timeout`, because each write is a
/// poll of its own. Only a segment without PSH waits for that: no ACK, and not the end of a message.
///
/// Only root can set the timeout, in sysfs. Under the systemd units, the udev rule in `systemd/gotunnel.rules` does.
enum ReceiveOffload {
    /// The unit is nanoseconds. It has to outlast the time between two writes.
    private static let flushTimeout: String = "50000"

    /// The packets of a TUN device belong to its socket, and GRO passes that on to a joined packet only from Linux 5.15.
    static var isSupported: Bool {
        var system = utsname()
        uname(&system)
        let release: String = withUnsafeBytes(of: system.release) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        let numbers: [Int] = release.split { !$0.isNumber }.compactMap { Int($0) }
        return !numbers.lexicographicallyPrecedes([5, 15])
    }

    /// Sets the timeout if there is none and this process may. Returns whether the device has one.
    static func ensureTimeout(of device: String) -> Bool {
        let path: String = "class/net/\(device)/gro_flush_timeout"
        // After nsenter, /sys still shows the devices of the former network namespace.
        let isForeign: Bool = access("/sys/\(path)", F_OK) != 0 && geteuid() == 0
        let sysfs: CInt = isForeign ? open_own_sysfs() : open("/sys", O_RDONLY | O_CLOEXEC)
        guard sysfs >= 0 else { return false }
        defer { close(sysfs) }

        var file: CInt = openat(sysfs, path, O_RDWR | O_CLOEXEC)
        if file < 0 { file = openat(sysfs, path, O_RDONLY | O_CLOEXEC) }
        guard file >= 0 else { return false }
        defer { close(file) }
        var firstDigit: UInt8 = 0
        guard read(file, &firstDigit, 1) == 1 else { return false }
        return firstDigit != UInt8(ascii: "0") || pwrite(file, Self.flushTimeout, Self.flushTimeout.utf8.count, 0) > 0
    }
}
