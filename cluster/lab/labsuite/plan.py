"""Which checks run in which lab, in which order."""

from collections.abc import Callable

from . import (
    container_checks,
    doctor_checks,
    fault_checks,
    kubelet_checks,
    lifecycle_checks,
    removal_checks,
    routing_checks,
    service_checks,
    setup_checks,
)
from .lab import Lab

Check = Callable[[Lab], list[str] | None]
"""Raises CheckError if it fails. May return lines of a report."""

SETUP: tuple[Check, ...] = (
    setup_checks.controllers,
    setup_checks.first_worker,
    setup_checks.second_worker,
    setup_checks.pods,
)

_EVERYWHERE: tuple[Check, ...] = (
    kubelet_checks.logs,
    service_checks.service_account,
    service_checks.webhook,
    service_checks.aggregated_api,
)

_BASICS: tuple[Check, ...] = (
    *_EVERYWHERE,
    kubelet_checks.logs_follow,
    kubelet_checks.exec_terminal,
    kubelet_checks.copy,
    kubelet_checks.port_forward,
    service_checks.proxy,
    kubelet_checks.kubelet_log,
    doctor_checks.doctor,
    routing_checks.routes,
    routing_checks.refusals,
    routing_checks.least_privilege,
    routing_checks.forbidden_addresses,
    routing_checks.false_claims,
)

_THREE = ("c1", "c2", "c3")
QUICK = Lab("quick", ("c1",))
ADDRESS = Lab("address", _THREE)
NAME = Lab("name", _THREE, endpoint="k8s-api.internal", proxy_mode="nftables", existing_cluster=True)

CHECKS: dict[Lab, tuple[Check, ...]] = {
    QUICK: (*_BASICS, lifecycle_checks.interception_rules, lifecycle_checks.kubeadm_upgrade),
    ADDRESS: (
        *_BASICS,
        container_checks.client_deployment,
        container_checks.client_daemonset,
        fault_checks.server_crash,
        fault_checks.controller_cut,
        lifecycle_checks.kubeadm_upgrade,
    ),
    NAME: (
        *_EVERYWHERE,
        doctor_checks.doctor,
        doctor_checks.doctor_faults,
        lifecycle_checks.controller_change,
        lifecycle_checks.interception_rules,
        lifecycle_checks.offline_worker,
        lifecycle_checks.credential_rotation,
        lifecycle_checks.kubeconfig_certificate,
        removal_checks.leave,
        removal_checks.declined_setup,
        removal_checks.rollback,
    ),
}


def name_of(check: Check) -> str:
    return check.__name__.replace("_", "-")
