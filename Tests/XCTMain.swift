import Testing
import XCTest

/// Without this file, SwiftPM generates one by searching the index store for XCTest cases. There are none, and the debug build
/// is faster without an index store.
@main
enum TestProgram {
    static func main() async {
        // "swift test" starts the program once for each library.
        guard CommandLine.arguments.contains("swift-testing") else { exit(XCTMain([])) }
        await Testing.__swiftPMEntryPoint() as Never
    }
}
