import CSpawn
import Glibc

package enum WriteProbe {
    /// Returns the `errno` of a write that changes nothing, and so does not wear an SD card: it removes an attribute that no file has.
    package static func error(at path: String) -> CInt { removexattr(path, "user.gotunnel") == 0 ? 0 : errno }
}
