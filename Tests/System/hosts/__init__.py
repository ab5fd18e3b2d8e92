"""The node network never cuts a machine off, and opens only what it names. docs/reference/packet-paths.md has the promises."""
