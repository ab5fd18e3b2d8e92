# Package.swift pins each dependency exactly, so nothing else would tell of a fixed version.
version: 2
updates:
  - package-ecosystem: swift
    directories: [/, /Fuzz]
    schedule:
      interval: weekly
    groups:
      packages:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
