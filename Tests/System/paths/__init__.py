"""Direct links, controllers that dial, and ordinary Nodes, on a small internet of network namespaces."""
