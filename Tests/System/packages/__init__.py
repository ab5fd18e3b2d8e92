"""The Debian packages, the tarball and the image: their contents, and upgrades to them."""
