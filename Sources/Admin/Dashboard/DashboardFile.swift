/// A file of the web page. SwiftPM compiles in those of `Resources` that `Package.swift` lists.
package struct DashboardFile: Sendable {
    /// Relative to the page.
    package let path: String
    package let contentType: String
    package let bytes: [UInt8]

    /// Only the page's own files and requests. Trusted Types makes the browser refuse to parse any string as markup.
    package static let contentSecurityPolicy = [
        "default-src 'none'", "script-src 'self'", "style-src 'self'", "img-src 'self'", "connect-src 'self'", "base-uri 'none'",
        "form-action 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'", "trusted-types 'none'",
    ].joined(separator: "; ")

    package static let all = [
        DashboardFile(path: "", contentType: "text/html; charset=utf-8", bytes: PackageResources.index_html),
        DashboardFile(path: "style.css", contentType: "text/css; charset=utf-8", bytes: PackageResources.style_css),
        DashboardFile(path: "icon.svg", contentType: "image/svg+xml", bytes: PackageResources.icon_svg),
        script("api.js", PackageResources.api_js),
        script("attention.js", PackageResources.attention_js),
        script("charts.js", PackageResources.charts_js),
        script("dom.js", PackageResources.dom_js),
        script("format.js", PackageResources.format_js),
        script("lists.js", PackageResources.lists_js),
        script("main.js", PackageResources.main_js),
        script("overview.js", PackageResources.overview_js),
        script("pager.js", PackageResources.pager_js),
        script("worker.js", PackageResources.worker_js),
    ]

    private static func script(_ path: String, _ bytes: [UInt8]) -> DashboardFile {
        DashboardFile(path: path, contentType: "text/javascript; charset=utf-8", bytes: bytes)
    }
}
