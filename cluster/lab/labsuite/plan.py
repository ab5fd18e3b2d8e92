"""Which checks run in which lab, in which order."""

from collections.abc import Callable

from . import (
    comparison,
    container_checks,
    doctor_checks,
    fault_checks,
    kubelet_checks,
    lifecycle_checks,
    pod_checks,
    pod_fault_checks,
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

_POD_NETWORK: tuple[Check, ...] = (
    pod_checks.cluster_dns,
    pod_checks.pod_to_pod,
    pod_checks.host_to_pod,
    pod_checks.node_port,
    pod_checks.pod_to_kubelet,
    pod_checks.refused_connection,
    pod_fault_checks.link_resets,
    pod_fault_checks.server_loss,
    pod_fault_checks.udp_flood,
)

_THREE = ("c1", "c2", "c3")
QUICK = Lab("quick", ("c1",))
ADDRESS = Lab("address", _THREE)
NAME = Lab("name", _THREE, endpoint="k8s-api.internal", proxy_mode="nftables", existing_cluster=True)
PODS = Lab("pods", ("c1", "c2"), pod_network=True)
WIREGUARD = Lab("wireguard", ("c1",), pod_network=True)

FULL_RUN = (ADDRESS, NAME, PODS)

CHECKS: dict[Lab, tuple[Check, ...]] = {
    QUICK: (*_BASICS, lifecycle_checks.interception_rules, lifecycle_checks.kubeadm_upgrade, pod_checks.enable_pod_network),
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
    PODS: (
        pod_checks.pod_setup,
        *_EVERYWHERE,
        doctor_checks.doctor,
        pod_checks.pod_visibility,
        pod_checks.node_changes,
        *_POD_NETWORK,
        pod_checks.disable_pod_network,
        pod_checks.enable_pod_network,
        pod_checks.nftables_mode,
        *_POD_NETWORK,
        removal_checks.leave,
    ),
    WIREGUARD: (pod_checks.pod_setup, comparison.wireguard),
}


def name_of(check: Check) -> str:
    return check.__name__.replace("_", "-")
