// Preloaded, this makes the kernel answer as one that lacks what $LACKS names: "rules" for policy routing, "rules6" for that of
// IPv6, "netfilter", "tun", "udp_diag", "chain" for nftables' chains of the type nat, or one of its expressions, like "socket".
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static int lacks(const char *name) { return strcmp(getenv("LACKS"), name) == 0; }

static int fail(int code) {
    errno = code;
    return -1;
}

int socket(int domain, int type, int protocol) {
    if (domain == AF_NETLINK && protocol == NETLINK_NETFILTER && lacks("netfilter")) return fail(EPROTONOSUPPORT);
    return syscall(SYS_socket, domain, type, protocol);
}

int open(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = va_arg(rest, mode_t);
    va_end(rest);
    if (strcmp(path, "/dev/net/tun") == 0 && lacks("tun")) return fail(ENODEV);
    return openat(AT_FDCWD, path, flags, mode);
}

// Such a kernel knows no message about rules, and has only the tables local and main.
static void drop_policy_routing(struct nlmsghdr *message) {
    int type = message->nlmsg_type;
    if (type == RTM_NEWRULE || type == RTM_DELRULE || type == RTM_GETRULE) message->nlmsg_type = RTM_MAX + 1;
    if (type != RTM_NEWROUTE && type != RTM_DELROUTE) return;
    int length = RTM_PAYLOAD(message);
    for (struct rtattr *item = RTM_RTA(NLMSG_DATA(message)); RTA_OK(item, length); item = RTA_NEXT(item, length)) {
        __u32 *table = RTA_DATA(item);
        if (item->rta_type == RTA_TABLE && *table != RT_TABLE_LOCAL) *table = RT_TABLE_MAIN;
    }
}

// The kernel then looks for a module of that name in vain.
static void misspell(char *bytes, size_t size, int attribute, const char *name) {
    struct nlattr header = {.nla_len = NLA_HDRLEN + strlen(name) + 1, .nla_type = attribute};
    for (size_t at = 0; at + header.nla_len <= size; at += NLA_ALIGNTO) {
        char *text = bytes + at + NLA_HDRLEN;
        if (memcmp(bytes + at, &header, sizeof header) == 0 && memcmp(text, name, strlen(name) + 1) == 0) text[0] = '_';
    }
}

ssize_t send(int file, const void *data, size_t size, int flags) {
    int domain = 0, protocol = 0;
    socklen_t length = sizeof(int);
    getsockopt(file, SOL_SOCKET, SO_DOMAIN, &domain, &length);
    getsockopt(file, SOL_SOCKET, SO_PROTOCOL, &protocol, &length);
    if (domain != AF_NETLINK) return sendto(file, data, size, flags, NULL, 0);
    char *bytes = malloc(size);
    memcpy(bytes, data, size);
    if (protocol == NETLINK_ROUTE && lacks("rules")) drop_policy_routing((struct nlmsghdr *)bytes);
    // The family is the first byte of a route's and of a rule's message.
    if (protocol == NETLINK_ROUTE && lacks("rules6") && bytes[NLMSG_HDRLEN] == AF_INET6) drop_policy_routing((struct nlmsghdr *)bytes);
    // The protocol is the second byte of the request. No kernel can list the sockets of the experimental 253.
    if (protocol == NETLINK_SOCK_DIAG && lacks("udp_diag") && bytes[NLMSG_HDRLEN + 1] == IPPROTO_UDP) {
        bytes[NLMSG_HDRLEN + 1] = (char)253;
    }
    if (protocol == NETLINK_NETFILTER) {
        if (lacks("chain")) misspell(bytes, size, NFTA_CHAIN_TYPE, "nat");
        else misspell(bytes, size, NFTA_EXPR_NAME, getenv("LACKS"));
    }
    ssize_t sent = sendto(file, bytes, size, flags, NULL, 0);
    free(bytes);
    return sent;
}
