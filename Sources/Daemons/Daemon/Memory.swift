import CMemory

/// Tunes malloc for the data plane's buffers.
package enum Memory {
    /// 64 KiB buffers are allocated and freed constantly. By default glibc trims the heap eagerly and maps large blocks anew
    /// for each use; both cause page faults on every reuse.
    package static func tune() {
        mallopt(M_TRIM_THRESHOLD, 64 << 20)
        mallopt(M_MMAP_THRESHOLD, 4 << 20)
    }
}
