# What the tests show in the browser. They interrupt the run when they have seen enough.
title: The leader is killed while the web page is open

topology: {servers: 3, clients: 2, server: ["drain_timeout: 1s"]}
traffic: {new: 0.2, get: 1, lists: 0.2, list_bytes: 32KiB, uploads: 0.1, upload_bytes: 32KiB, watches: 1, execs: 1, mapped: 1}

duration: 10m
faults:
  - {do: kill, who: leader, at: 20s, for: 9m}

expectations:
  failed_new: 2 per fault
