"""The examples of docs/networks.md with real fronts and proxies, in namespaces of their own."""
