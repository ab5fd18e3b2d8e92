extension Array where Element: Sendable {
    /// `map` with at most `width` calls at a time. The results are in the order of the elements.
    package func concurrentMap<Output: Sendable>(
        width: Int = 16, _ transform: @escaping @Sendable (Element) async -> Output
    ) async -> [Output] {
        await withTaskGroup(of: (Int, Output).self) { tasks in
            var results: [(Int, Output)] = []
            for (index, element) in self.enumerated() {
                if index >= width, let result = await tasks.next() { results.append(result) }
                tasks.addTask { (index, await transform(element)) }
            }
            for await result in tasks { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
