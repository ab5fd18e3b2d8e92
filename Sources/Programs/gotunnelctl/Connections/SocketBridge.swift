import Dispatch
import Foundation
import Synchronization

/// Copies bytes in both directions between a TCP socket and a pair of descriptors. It uses a thread for each direction, because
/// standard input and output may be files, which an event loop cannot watch.
final class SocketBridge: Sendable {
    private let socket: CInt
    private let input: CInt
    private let output: CInt
    /// A pipe whose read end becomes readable when either direction has failed.
    private let alarm: [CInt]
    private let hasFailed = Atomic(false)

    /// Nil if there are no file descriptors left.
    init?(socket: CInt, input: CInt, output: CInt) {
        var ends: [CInt] = [-1, -1]
        guard pipe(&ends) == 0 else { return nil }
        self.socket = socket
        self.input = input
        self.output = output
        self.alarm = ends
    }

    deinit { for end in self.alarm { close(end) } }

    /// Blocks until both directions have ended. Returns false if one was cut short.
    /// - Parameter outputEnded: called when the socket has sent everything. Returns whether to wait for the end of the input.
    func run(outputEnded: () -> Bool) -> Bool {
        let done = DispatchSemaphore(value: 0)
        Thread.detachNewThread {
            if self.copy(from: self.input, to: self.socket) { shutdown(self.socket, CInt(SHUT_WR)) }
            done.signal()
        }
        if self.copy(from: self.socket, to: self.output), !outputEnded() { return true }
        done.wait()
        return !self.hasFailed.load(ordering: .acquiring)
    }

    /// Closes a socket with RST, so that its other end does not take a failure for the end of the data.
    static func reset(_ socket: CInt) {
        var option = linger(l_onoff: 1, l_linger: 0)
        setsockopt(socket, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
        close(socket)
    }

    private func copy(from source: CInt, to sink: CInt) -> Bool {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while self.wait(for: POLLIN, on: source) {
            let count = read(source, &buffer, buffer.count)
            // After a reset whose error the other direction has taken, a read returns 0 too.
            if count == 0, !self.hasFailed.load(ordering: .acquiring) { return true }
            guard count > 0 ? self.write(buffer.prefix(count), to: sink) : count < 0 && Self.isTransient(errno) else { break }
        }
        if !self.hasFailed.exchange(true, ordering: .acquiringAndReleasing) { Glibc.write(self.alarm[1], "!", 1) }
        return false
    }

    private func write(_ bytes: ArraySlice<UInt8>, to sink: CInt) -> Bool {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(sink, $0.baseAddress, $0.count) }
            guard count >= 0 || (Self.isTransient(errno) && self.wait(for: POLLOUT, on: sink)) else { return false }
            rest = rest.dropFirst(max(0, count))
        }
        return true
    }

    /// False if the other direction has failed, unless the descriptor is ready: what arrived before a reset is still delivered.
    private func wait(for event: CInt, on descriptor: CInt) -> Bool {
        var watched = [
            pollfd(fd: descriptor, events: Int16(event), revents: 0),
            pollfd(fd: self.alarm[0], events: Int16(POLLIN), revents: 0),
        ]
        while poll(&watched, 2, -1) < 0 { if errno != EINTR { return false } }
        return watched[0].revents != 0
    }

    private static func isTransient(_ code: CInt) -> Bool { code == EAGAIN || code == EINTR }
}
