import Glibc
import Synchronization

/// Where finished lines go.
package protocol LogSink: Sendable {
    /// Takes one line with its line feed, at most ``LogLine/limit`` bytes. Must not fail or block for long: it may be called
    /// on an event loop.
    func write(_ line: [UInt8])
}

/// Writes each line with one `write(2)` to a file descriptor, usually standard error.
///
/// A stalled reader (a full pipe, a stopped terminal) must not stall the tunnel, so a line is written only when `poll`
/// reports room. The first line that finds none waits up to 20 ms; later ones are dropped at once. The number dropped is
/// logged when there is room again.
package final class DescriptorSink: LogSink {
    private struct State {
        var dropped = 0
    }

    private let descriptor: CInt
    private let timeout: CInt
    private let state = Mutex(State())

    /// - Parameters:
    ///   - descriptor: remains owned by the caller.
    ///   - timeout: how long the first line waits for room, in milliseconds.
    package init(descriptor: CInt = STDERR_FILENO, timeout: CInt = 20) {
        self.descriptor = descriptor
        self.timeout = timeout
    }

    package func write(_ line: [UInt8]) {
        state.withLock { state in
            guard hasRoom(within: state.dropped == 0 ? timeout : 0) else {
                state.dropped += 1
                return
            }
            if state.dropped > 0 {
                writeAll(Array("log lines dropped because the reader was too slow: \(state.dropped)\n".utf8))
                state.dropped = 0
                guard hasRoom(within: 0) else {
                    state.dropped = 1
                    return
                }
            }
            writeAll(line)
        }
    }

    private func hasRoom(within milliseconds: CInt) -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        return poll(&request, 1, milliseconds) == 1 && request.revents & Int16(POLLOUT) != 0
    }

    private func writeAll(_ bytes: [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                return
            }
            rest = rest.dropFirst(count)
        }
    }
}
