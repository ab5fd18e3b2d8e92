import TunnelWire

/// The streams of a session, each in a fixed slot for its lifetime.
///
/// A stream's fields are read many times per frame. Reading a field of a `Dictionary` value copies the whole value and retains
/// its references; reading one of an array element does not.
struct StreamTable: Sendable {
    struct Slot: Sendable {
        fileprivate var offset: Int
    }

    private var slots: [StreamID: Slot] = [:]
    private var states: [StreamState] = []
    private var vacant: [Slot] = []

    var count: Int { self.slots.count }
    var isEmpty: Bool { self.slots.isEmpty }

    func slot(of id: StreamID) -> Slot? { self.slots[id] }

    subscript(slot: Slot) -> StreamState {
        _read { yield self.states[slot.offset] }
        _modify { yield &self.states[slot.offset] }
    }

    subscript(id: StreamID) -> StreamState? { self.slots[id].map { self.states[$0.offset] } }

    /// Adds a stream; there must be none with this id.
    mutating func add(_ state: StreamState, as id: StreamID) {
        if let slot = self.vacant.popLast() {
            self.states[slot.offset] = state
            self.slots[id] = slot
        } else {
            self.slots[id] = Slot(offset: self.states.count)
            self.states.append(state)
        }
    }

    mutating func remove(_ id: StreamID) -> StreamState? {
        guard let slot = self.slots.removeValue(forKey: id) else { return nil }
        // The placeholder holds no buffers.
        var state = StreamState(phase: .open)
        swap(&state, &self.states[slot.offset])
        self.vacant.append(slot)
        if self.slots.isEmpty, self.states.count > Self.kept { self = StreamTable() }
        return state
    }

    /// A table that has grown beyond this releases its storage when it becomes empty.
    private static let kept = 64

    mutating func reserveCapacity(_ count: Int) {
        self.slots.reserveCapacity(count)
        self.states.reserveCapacity(count)
    }
}

extension StreamTable: Sequence {
    /// The order is arbitrary.
    func makeIterator() -> some IteratorProtocol<(id: StreamID, state: StreamState)> {
        self.slots.lazy.map { (id: $0.key, state: self.states[$0.value.offset]) }.makeIterator()
    }
}
