# Written by gotunnelctl expose and gotunnelctl forward, which rewrite it.
client:
  forwards:
    - {listen: "127.0.0.1:2022", service: "ssh"}
