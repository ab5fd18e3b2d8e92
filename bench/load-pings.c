// Small exchanges: `pingpong` and `steady` on one connection, `connect` on ever new ones.

#include "load.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static void round_trip(int socket, size_t number) {
    char byte = OPERATION_ECHO;
    if (!write_all(socket, &byte, 1) || !read_all(socket, &byte, 1)) fail("round trip %zu broke or got stuck", number);
}

int pingpong(struct sockaddr_in target, double seconds) {
    struct samples samples = new_samples();
    int socket = connect_through(target);
    size_t count = 0;
    double start = now_seconds(), before = start;
    while (before < start + seconds) {
        round_trip(socket, count + 1);
        double after = now_seconds();
        add_sample(&samples, after - before);
        before = after;
        count++;
    }
    putchar('{');
    print_latencies(&samples, count, before - start);
    puts("}");
    return 0;
}

static void sleep_until(double seconds) {
    time_t whole = (time_t)seconds;
    struct timespec until = {.tv_sec = whole, .tv_nsec = (long)((seconds - (double)whole) * 1e9)};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL) == EINTR) continue;
}

// To `pingpong` a stall is one slow round trip, however long it lasts (coordinated omission). Here it delays all that fall due.
int steady(struct sockaddr_in target, double rate, double seconds) {
    if (rate <= 0) fail("rate: more than 0 round trips a second");
    // By default the kernel may add 50 us to a sleep.
    prctl(PR_SET_TIMERSLACK, 1UL);
    struct samples samples = new_samples();
    int socket = connect_through(target);
    size_t count = 0;
    double start = now_seconds();
    for (double due = start; due < start + seconds; due += 1 / rate) {
        sleep_until(due);
        round_trip(socket, ++count);
        add_sample(&samples, now_seconds() - due);
    }
    putchar('{');
    print_latencies(&samples, count, now_seconds() - start);
    puts("}");
    return 0;
}

// One of the connections that `connect` keeps going at a time.
struct slot {
    int socket;
    double began;
    bool sent;
};

static void open_slot(int epoll, struct slot *slot, struct sockaddr_in target) {
    *slot = (struct slot){.socket = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), .began = now_seconds()};
    take_turn_of_sources(slot->socket, target);
    if (connect(slot->socket, (struct sockaddr *)&target, sizeof target) != 0 && errno != EINPROGRESS) {
        fail("cannot connect to port %d: %m", ntohs(target.sin_port));
    }
    set_no_delay(slot->socket);
    struct epoll_event interest = {.events = EPOLLOUT, .data.ptr = slot};
    epoll_ctl(epoll, EPOLL_CTL_ADD, slot->socket, &interest);
}

// Takes a slot one step on. Returns whether its exchange is complete.
static bool advance_slot(int epoll, struct slot *slot) {
    char byte = OPERATION_ECHO;
    if (!slot->sent) {
        if (send(slot->socket, &byte, 1, MSG_NOSIGNAL) != 1) fail("a new connection was refused or reset: %m");
        slot->sent = true;
        struct epoll_event interest = {.events = EPOLLIN, .data.ptr = slot};
        epoll_ctl(epoll, EPOLL_CTL_MOD, slot->socket, &interest);
        return false;
    }
    ssize_t got = recv(slot->socket, &byte, 1, 0);
    if (got < 0 && errno == EAGAIN) return false;
    if (got != 1) fail("a new connection ended without its answer: %s", got == 0 ? "end of stream" : strerror(errno));
    close(slot->socket);
    return true;
}

int connect_loop(struct sockaddr_in target, int concurrency, double seconds) {
    struct slot slots[MAX_STREAMS];
    struct epoll_event events[MAX_EVENTS];
    struct samples samples = new_samples();
    size_t count = 0;
    int epoll = epoll_create1(EPOLL_CLOEXEC), running = concurrency;
    if (concurrency < 1 || concurrency > MAX_STREAMS) fail("concurrency: 1 to %d", MAX_STREAMS);
    double start = now_seconds(), now = start;
    for (int index = 0; index < concurrency; index++) open_slot(epoll, &slots[index], target);
    while (running > 0) {
        int ready = epoll_wait(epoll, events, MAX_EVENTS, STUCK_SECONDS * 1000);
        if (ready == 0) fail("no connection moved for %d s", STUCK_SECONDS);
        for (int index = 0; index < ready; index++) {
            struct slot *slot = events[index].data.ptr;
            if (!advance_slot(epoll, slot)) continue;
            now = now_seconds();
            add_sample(&samples, now - slot->began);
            count++;
            if (now < start + seconds) open_slot(epoll, slot, target);
            else running--;
        }
    }
    putchar('{');
    print_latencies(&samples, count, now - start);
    puts("}");
    return 0;
}
