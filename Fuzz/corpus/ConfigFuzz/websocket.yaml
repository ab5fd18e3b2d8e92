client:
  token: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
  server_addrs: ["wss://tunnel.example.org/gotunnel?a=1", "wss://[fd00::1]:8443"]
