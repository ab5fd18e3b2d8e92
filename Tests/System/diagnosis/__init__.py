"""`doctor` on one controller finds where a packet is stopped, on any machine."""
