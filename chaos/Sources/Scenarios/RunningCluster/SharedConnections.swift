import Foundation
import TestKit

/// The ssh connections that the commands of one run share (ControlMaster). `folder` is nil if it could not be created.
struct SharedConnections: Sendable {
    let folder: String?

    init() {
        // Socket paths are limited to 108 bytes, and ssh appends 40.
        var template = Array("/tmp/gotunnel-chaos-XXXXXX".utf8CString)
        self.folder =
            mkdtemp(&template) == nil ? nil : String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Closes the connections and removes the directory, even in a cancelled task.
    func close(_ cluster: RunningCluster, _ caller: any CommandCaller) async {
        guard let folder else { return }
        await Task.detached {
            for ssh in Set(cluster.members.compactMap(\.ssh)).sorted() {
                _ = await caller.call(
                    ["ssh", "-o", "ControlPath=\(folder)/%C", "-O", "exit", "--", ssh], within: .seconds(5))
            }
            try? FileManager.default.removeItem(atPath: folder)
        }.value
    }
}
