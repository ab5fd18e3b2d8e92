"""The node network never cuts a machine off, and opens only what it names. docs/reference/hosts.md has the promises."""
