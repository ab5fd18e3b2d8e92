"""Sets gotunnel up in the lab by the steps of the README, for the demo and for the tests in Tests/System/lab."""
