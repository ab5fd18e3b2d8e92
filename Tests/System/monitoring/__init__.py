"""The alert rules and the Grafana dashboard in monitoring/."""
