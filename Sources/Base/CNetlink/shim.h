#pragma once
#include <linux/fib_rules.h>
#include <linux/filter.h>
#include <linux/inet_diag.h>
#include <linux/net_namespace.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <linux/nexthop.h>
#include <linux/pkt_cls.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/tc_act/tc_mirred.h>

// <sched.h> shows it only to programs that define _GNU_SOURCE before anything else.
int setns(int descriptor, int type);

// Swift imports neither ioctl(2), which is variadic, nor the macros that make its request numbers. All return 0 or -1.
#include <linux/if_tun.h>
#include <linux/ioctl.h>
int ioctl(int descriptor, unsigned long request, ...);

// `request` is a struct ifreq.
static inline int tun_attach(int descriptor, void *request) { return ioctl(descriptor, TUNSETIFF, request); }

static inline int tun_persist(int descriptor) { return ioctl(descriptor, TUNSETPERSIST, 1); }
static inline int tun_set_offloads(int descriptor, int offloads) { return ioctl(descriptor, TUNSETOFFLOAD, (long)offloads); }
static inline int tun_set_header_length(int descriptor, int length) { return ioctl(descriptor, TUNSETVNETHDRSZ, &length); }

static inline int tun_set_send_buffer(int descriptor, int bytes) { return ioctl(descriptor, TUNSETSNDBUF, &bytes); }

// glibc wraps these only from version 2.36, and syscall(2) is variadic.
#include <asm/unistd.h>
#include <linux/mount.h>
long syscall(long number, ...);

// Returns a file descriptor for the root of a sysfs that is attached nowhere, or -1.
static inline int open_own_sysfs(void) {
    long context = syscall(__NR_fsopen, "sysfs", FSOPEN_CLOEXEC);
    if (context < 0) return -1;
    long root = syscall(__NR_fsconfig, context, FSCONFIG_CMD_CREATE, 0L, 0L, 0L);
    if (root == 0) root = syscall(__NR_fsmount, context, FSMOUNT_CLOEXEC, 0L);
    syscall(__NR_close, context);
    return (int)root;
}
