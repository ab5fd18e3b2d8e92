import Testing

@testable import AdminModel

@Suite struct ListQueryTests {
    private let rows = ["eu-1", "EU-2", "us-1", "us-2", "eu-3"].map {
        RouteRow(destination: $0, kind: .node, state: $0 == "us-2" ? .offline : .ok)
    }

    @Test(arguments: [
        (ListQuery(), "eu-1 EU-2 us-1 us-2 eu-3", 5),
        (ListQuery(filter: "Eu-"), "eu-1 EU-2 eu-3", 3),
        (ListQuery(filter: "eu", offset: 1, limit: 1), "EU-2", 3),
        (ListQuery(filter: "offline,-3,"), "us-2 eu-3", 2),
        (ListQuery(filter: "eu-1 and more"), "", 0),
        (ListQuery(limit: 0), "", 5),
        (ListQuery(offset: .max, limit: .max), "", 5),
    ])
    func filtersAndThenPages(query: ListQuery, expected: String, total: Int) {
        let page = query.page(of: rows)
        #expect(page.rows.map(\.destination).joined(separator: " ") == expected)
        #expect(page.total == total)
    }

    @Test(arguments: [
        ("limit", "-1"), ("limit", ""), ("offset", "x"), ("offset", "99999999999999999999"),
        ("filter", String(repeating: "a", count: 254)),
    ])
    func rejectsInvalidParameters(name: String, value: String) {
        let error = #expect(throws: AdminError.self) { try ListQuery { $0 == name ? value : nil } }
        #expect(error?.status == 400 && error?.message.hasPrefix(name) == true)
    }
}
