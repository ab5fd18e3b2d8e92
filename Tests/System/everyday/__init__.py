"""`workers`, `expose`, `forward`, `service`, `connect` and `ping` on three controllers."""
