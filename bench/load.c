// Load generator and backend of the benchmarks; no dependencies. bench/load*.c are one program.
//
//   load serve ADDRESS                               the backend of the modes that use TCP
//   load pump ADDRESS up|down STREAMS SECONDS        bulk: how many bytes a second
//   load pingpong ADDRESS SECONDS                    one byte there and back: round trips in microseconds
//   load steady ADDRESS RATE SECONDS                 the same RATE times a second, each timed from when it was due
//   load call ADDRESS RATE SECONDS                   RATE datagrams a second there and back: round trips, and how many
//   load echo ADDRESS                                the backend of `call`
//   load cells ADDRESS HEAD_START SECONDS            pings and bulk in one TCP connection; bulk has a head start
//   load connect ADDRESS CONCURRENCY SECONDS         connect, one byte there and back, close: connections a second
//   load idle ADDRESS STREAMS                        holds connections open, says "ready", until its input ends
//   load relay ADDRESS TARGET CONTROL                passes connections on; resets all when CONTROL is dialled
//   load resume ADDRESS STREAMS CONTROL              how long streams wait after such a reset
//
// An ADDRESS is 127.0.0.1:80. A client mode prints one line of JSON and exits 0, or says what failed and exits 1: a
// benchmark whose bytes do not add up is no benchmark.

#include "load.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

void fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fputs("load: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(1);
}

double now_seconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void raise_file_limit(void) {
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
}

static int usage(void) {
    fputs("usage: load serve ADDRESS\n"
          "       load pump ADDRESS up|down STREAMS SECONDS\n"
          "       load pingpong ADDRESS SECONDS\n"
          "       load steady ADDRESS RATE SECONDS\n"
          "       load call ADDRESS RATE SECONDS\n"
          "       load echo ADDRESS\n"
          "       load cells ADDRESS HEAD_START SECONDS\n"
          "       load connect ADDRESS CONCURRENCY SECONDS\n"
          "       load idle ADDRESS STREAMS\n"
          "       load relay ADDRESS TARGET CONTROL\n"
          "       load resume ADDRESS STREAMS CONTROL\n",
          stderr);
    return 64;
}

int main(int count, char **words) {
    if (count < 3) return usage();
    const char *mode = words[1];
    struct sockaddr_in address = read_address(words[2]);
    signal(SIGPIPE, SIG_IGN);
    raise_file_limit();
    if (strcmp(mode, "serve") == 0 && count == 3) serve(address);
    if (strcmp(mode, "pump") == 0 && count == 6) return pump(address, words[3], atoi(words[4]), atof(words[5]));
    if (strcmp(mode, "pingpong") == 0 && count == 4) return pingpong(address, atof(words[3]));
    if (strcmp(mode, "steady") == 0 && count == 5) return steady(address, atof(words[3]), atof(words[4]));
    if (strcmp(mode, "call") == 0 && count == 5) return call(address, atof(words[3]), atof(words[4]));
    if (strcmp(mode, "echo") == 0 && count == 3) echo_datagrams(address);
    if (strcmp(mode, "cells") == 0 && count == 5) return cells(address, atof(words[3]), atof(words[4]));
    if (strcmp(mode, "connect") == 0 && count == 5) return connect_loop(address, atoi(words[3]), atof(words[4]));
    if (strcmp(mode, "idle") == 0 && count == 4) return idle(address, atoi(words[3]));
    if (strcmp(mode, "relay") == 0 && count == 5) relay(address, read_address(words[3]), read_address(words[4]));
    if (strcmp(mode, "resume") == 0 && count == 5) return resume(address, atoi(words[3]), read_address(words[4]));
    return usage();
}
