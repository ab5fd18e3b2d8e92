// A call: `call` sends small datagrams at a fixed rate, whether or not they are answered, and `echo` sends them back.

#include "load.h"

#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>

// 20 ms of G.711.
enum { DATAGRAM_SIZE = 160 };

// An answer that has not come this long after the last datagram was sent counts as lost.
enum { LINGER_SECONDS = 2 };

struct datagram {
    double sent;
    char filling[DATAGRAM_SIZE - sizeof(double)];
};

void echo_datagrams(struct sockaddr_in address) {
    int own = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (bind(own, (struct sockaddr *)&address, sizeof address) != 0) fail("cannot bind port %d: %m", ntohs(address.sin_port));
    for (;;) {
        struct datagram datagram;
        struct sockaddr_in caller;
        socklen_t length = sizeof caller;
        ssize_t size = recvfrom(own, &datagram, sizeof datagram, 0, (struct sockaddr *)&caller, &length);
        if (size > 0) sendto(own, &datagram, (size_t)size, 0, (struct sockaddr *)&caller, length);
    }
}

// Times the answers until the deadline, or until there are `enough` samples.
static void receive_until(int own, struct samples *samples, double deadline, size_t enough) {
    for (double left; samples->count < enough && (left = deadline - now_seconds()) > 0;) {
        time_t whole = (time_t)left;
        struct timespec timeout = {.tv_sec = whole, .tv_nsec = (long)((left - (double)whole) * 1e9)};
        struct pollfd interest = {.fd = own, .events = POLLIN};
        struct datagram datagram;
        if (ppoll(&interest, 1, &timeout, NULL) <= 0) continue;
        if (recv(own, &datagram, sizeof datagram, 0) != sizeof datagram) fail("the call was refused, or an answer is cut short");
        add_sample(samples, now_seconds() - datagram.sent);
    }
}

int call(struct sockaddr_in target, double rate, double seconds) {
    if (rate <= 0) fail("rate: more than 0 datagrams a second");
    struct samples samples = new_samples();
    int own = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (connect(own, (struct sockaddr *)&target, sizeof target) != 0) fail("cannot call port %d: %m", ntohs(target.sin_port));
    size_t sent = 0;
    double start = now_seconds();
    for (; (double)sent < rate * seconds; sent++) {
        receive_until(own, &samples, start + (double)sent / rate, SIZE_MAX);
        struct datagram datagram = {.sent = now_seconds()};
        if (send(own, &datagram, sizeof datagram, 0) < 0) fail("cannot send datagram %zu: %m", sent + 1);
    }
    receive_until(own, &samples, now_seconds() + LINGER_SECONDS, sent);
    printf("{\"sent\": %zu, ", sent);
    print_latencies(&samples, samples.count, now_seconds() - start);
    puts("}");
    return 0;
}
