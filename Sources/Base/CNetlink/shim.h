#pragma once
#include <linux/fib_rules.h>
#include <linux/net_namespace.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>

// <sched.h> shows it only to programs that define _GNU_SOURCE before anything else.
int setns(int descriptor, int type);

// Swift imports neither ioctl(2), which is variadic, nor the macros that make its request numbers. Both return 0 or -1.
#include <linux/if_tun.h>
#include <linux/ioctl.h>
int ioctl(int descriptor, unsigned long request, ...);

// `request` is a struct ifreq.
static inline int tun_attach(int descriptor, void *request) { return ioctl(descriptor, TUNSETIFF, request); }

// The device outlives its file descriptor, and leaves TCP segmentation and checksums to its reader.
static inline int tun_configure(int descriptor) {
    return ioctl(descriptor, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) == 0 ? ioctl(descriptor, TUNSETPERSIST, 1) : -1;
}
