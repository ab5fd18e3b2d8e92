import Glibc

/// The kernel's host name. Unlike Foundation's, it asks no resolver.
package enum MachineName {
    /// Lower-cased; empty if there is none.
    package static var current: String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "" }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self).lowercased()
    }
}
