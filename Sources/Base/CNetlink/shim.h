#pragma once
#include <linux/fib_rules.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>

// <sched.h> shows it only to programs that define _GNU_SOURCE before anything else.
int setns(int descriptor, int type);
