"""The present programs continue from the machines that a release has set up, in Tests/Golden/VERSION/machines.

A recording has all files of several controllers and workers, their open invitations, an export of the enrolled workers, a backup
and the keys in etcd. The files name paths and ports, so each test has namespaces of its own. Invitations, reservations,
certificates and introductions expire, so the programs get a clock that always starts on the same day.
"""
