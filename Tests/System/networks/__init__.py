"""The examples of docs/tasks/networks.md with real fronts and proxies, in namespaces of their own."""
