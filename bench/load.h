// What the parts of the load program share.

#ifndef LOAD_H
#define LOAD_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BUFFER_SIZE = 128 * 1024, MAX_STREAMS = 256, MAX_EVENTS = 256 };

// A read that gets nothing for this long means that the path is stuck.
enum { STUCK_SECONDS = 20 };

// The first byte of a connection says what the backend does with it, see load-backend.c.
enum { OPERATION_UPLOAD = 'U', OPERATION_DOWNLOAD = 'D', OPERATION_CELLS = 'C', OPERATION_ECHO = 'E' };

// Bulk data of OPERATION_CELLS comes in cells of this size, the byte that marks them included.
enum { CELL_SIZE = 4096, CELL_BULK = 'B', CELL_PING = 'P' };

// Says what went wrong and exits 1.
_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

// CLOCK_MONOTONIC.
double now_seconds(void);

// ---- sockets (load-sockets.c)

// Reads "127.0.0.1:80".
struct sockaddr_in read_address(const char *text);
void set_no_delay(int socket);
int listen_on(struct sockaddr_in address);
// Gives an outgoing socket one of 32 loopback addresses in turn: one address has too few ports for many connections.
void take_turn_of_sources(int socket, struct sockaddr_in target);
// A connection whose calls block, but for STUCK_SECONDS at most.
int connect_blocking(struct sockaddr_in target);
// The same, through all relays: a byte has come back. Opening the way is not in what is measured after this.
int connect_through(struct sockaddr_in target);
// Both say whether all bytes have passed.
bool write_all(int socket, const void *bytes, size_t count);
bool read_all(int socket, void *bytes, size_t count);
// Reads to the end of the stream. Returns the bytes read, or -1 when it broke or went silent.
int64_t read_to_end(int socket, char *buffer);

// ---- latencies (load-samples.c)

// In microseconds.
struct samples {
    float *values;
    size_t count;
};

struct samples new_samples(void);
void add_sample(struct samples *samples, double seconds);
// Prints count, seconds, p50_us, p99_us, p999_us and max_us as the inside of a JSON object, without its braces.
void print_latencies(struct samples *samples, size_t count, double elapsed);

// ---- modes; each returns the exit code

_Noreturn void serve(struct sockaddr_in address);
int pump(struct sockaddr_in target, const char *direction, int streams, double seconds);
int pingpong(struct sockaddr_in target, double seconds);
int steady(struct sockaddr_in target, double rate, double seconds);
int call(struct sockaddr_in target, double rate, double seconds);
_Noreturn void echo_datagrams(struct sockaddr_in address);
int cells(struct sockaddr_in target, double head_start, double seconds);
int connect_loop(struct sockaddr_in target, int concurrency, double seconds);
int idle(struct sockaddr_in target, int streams);
_Noreturn void relay(struct sockaddr_in address, struct sockaddr_in target, struct sockaddr_in control);
int resume(struct sockaddr_in target, int streams, struct sockaddr_in control);

#endif
