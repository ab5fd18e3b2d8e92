import Addresses
import FoundationEssentials
import Settings
import Testing

@Suite struct ProxySettingsTests {
    private static func file(_ keys: String) -> String {
        "client: {token: \(strongToken), server_addr: \"a.example.org:17000\", \(keys)}"
    }

    @Test(arguments: [
        ("proxy.example.org:3128", "http://proxy.example.org:3128"), ("HTTP://Proxy/", "http://proxy:1080"),
        ("socks5h://[2001:db8::1]", "socks5://[2001:db8::1]:1080"), ("socks5://u:p@192.0.2.1:9050", "socks5://192.0.2.1:9050"),
        ("https://proxy", "https://proxy:443"),
    ])
    func urlsHaveCurlsDefaults(text: String, shown: String) throws {
        #expect(try ProxyURL(text).description == shown)
    }

    @Test(arguments: [("p%40ss%20%25", "p@ss %"), ("p@s/s:#", "p@s/s:#"), ("100%", "100%")])
    func credentialsArePercentDecoded(written: String, password: String) throws {
        let url = try ProxyURL("http://corp%5Cann:\(written)@proxy:3128")
        #expect((url.user, url.password?.reveal()) == ("corp\\ann", password))
        #expect(url.textWithoutPassword == "http://corp%5Cann@proxy:3128")
        #expect(!String(reflecting: ProxySettings.url(url)).contains(password))
    }

    @Test(arguments: [
        (["https_proxy": "a", "HTTPS_PROXY": "b", "all_proxy": "c"], "a"), (["https_proxy": "", "HTTPS_PROXY": "b"], "b"),
        (["all_proxy": "c", "ALL_PROXY": "d"], "c"), (["ALL_PROXY": "d", "no_proxy": "other", "NO_PROXY": "*"], "d"),
        (["http_proxy": "e", "HTTP_PROXY": "e"], nil), (["ALL_PROXY": "d", "NO_PROXY": "example.org"], nil),
        (["HTTPS_PROXY": "socks4://unsupported"], nil),
    ])
    func variablesAreReadInCurlsOrder(variables: [String: String], host: String?) throws {
        let policy = try ProxySettings.environment.policy(in: configEnvironment(variables))
        #expect(policy.proxy(for: "a.example.org")?.address.host.description == host)
        #expect(!policy.isRequired)
    }

    @Test(arguments: [
        ("*", "192.0.2.1", true), ("a,*", "b", false), ("x, .Example.org.", "example.org", true),
        ("example.org", "a.b.example.org.", true), ("example.org", "badexample.org", false), ("2.1", "192.0.2.1", false),
        ("192.0.2.77/24", "192.0.2.1", true), ("192.0.2.0/33", "192.0.2.0", false), ("192.0.2.1", "192.0.2.10", false),
        ("x 2001:db8::/32", "2001:db8::1", true), ("127.0.0.1", "localhost", false), (".,", "a", false),
    ])
    func exceptionsMatchAsInCurl(list: String, host: String, isMatch: Bool) throws {
        #expect(NoProxyList(list).contains(try #require(Host(host))) == isMatch)
    }

    @Test func theNameDecidesForItsAddresses() throws {
        let policy = ProxyPolicy.preferred(try ProxyURL("p:1"), except: NoProxyList("example.org,192.0.2.0/24"))
        #expect(policy.decided(for: .name("a.example.org")).proxy(for: "198.51.100.1") == nil)
        #expect(policy.decided(for: .name("a.example.com")).proxy(for: "192.0.2.1") != nil)
    }

    @Test func theKeyOverridesTheEnvironment() throws {
        let environment = configEnvironment(["HTTPS_PROXY": "other", "NO_PROXY": "*"])
        #expect(try client(Self.file("proxy: \"p:1\"")).proxy.policy(in: environment) == .required(ProxyURL("p:1")))
        #expect(try client(Self.file("proxy: none")).proxy.policy(in: environment) == .direct)
    }

    @Test(arguments: ["proxy_password_file: /password", "proxy_password: \"${PASSWORD}\""])
    func aPasswordComesFromAFileOrAVariable(key: String) throws {
        let environment = configEnvironment(["PASSWORD": "two words"], files: MemoryFiles(["/password": "two words\n"]))
        let settings = try client(Self.file("proxy: \"ann@p:1\", \(key)"), in: environment)
        #expect(try settings.proxy.policy(in: environment) == .required(ProxyURL("ann:two%20words@p:1")))
    }

    @Test(arguments: [
        ("proxy: \"ftp://ann:hunter2@p\"", "scheme is not http"), ("proxy: \"http://ann:hunter2\"", "host or port is invalid"),
        ("proxy: \"ann:hunter2%0A@p\"", "not one line"), ("proxy: \"p\", proxy_password: hunter2", "needs a proxy with a user"),
        ("proxy: \"ann:hunter2@p\", proxy_password: hunter2", "given twice"), ("links: \"http://ann:hunter2@p\"", "<secret>"),
        ("proxy: \"ann@p\", proxy_password_file: /missing", "cannot read /missing"),
        ("source_address: 0.0.0.0", "one IP address of this machine"), ("interface: \"eth0:1\"", "name of a network interface"),
    ])
    func aMistakeGetsOneLineWithoutThePassword(keys: String, message: String) {
        let lines = problems(Self.file(keys), readsFiles: true)
        #expect(lines.count == 1 && lines.allSatisfy { $0.contains(message) && !$0.contains("hunter2") }, "\(lines)")
    }

    @Test func anUnusableVariableIsNamedButNotShown() throws {
        let environment = configEnvironment(["ALL_PROXY": "socks4://ann:hunter2@p"])
        let notices = try SettingsLoader.check(text: Self.file("links: 1"), name: "c", in: environment).notices.map(\.rendered)
        #expect(notices.count == 1 && notices.allSatisfy { $0.contains("$ALL_PROXY is ignored") && !$0.contains("hunter2") })
    }

    @Test func theFuzzCorpusPasses() throws {
        let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../Fuzz/corpus/ProxyURLFuzz")
        let names = try FileManager.default.contentsOfDirectory(atPath: folder.path)
        #expect(names.count >= 5)
        for name in names { #expect(ProxyURLCheck.run(Array(try Data(contentsOf: folder.appending(path: name)))) == nil) }
    }
}
