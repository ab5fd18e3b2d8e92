// A slow cable between two network namespaces: two TUN devices with this program in between. (For kernels without netem.)
//
//   link NAMESPACE:ADDRESS NAMESPACE:ADDRESS MBIT DELAY_MS QUEUE_BYTES LOSS_PERCENT SEED [SCHEDULE SCHEDULE]
//
// The namespaces are files such as /run/netns/near, the ADDRESSes IPv4; each end gets a device "cable". Each way there
// is a queue that sends MBIT * 10^6 bits a second and drops what finds it full, then a delay of DELAY_MS. Of all packets
// that enter, LOSS_PERCENT are lost; which, SEED says. Says "ready" and runs until it is killed.
//
// From SIGUSR1 on, each way follows its SCHEDULE over and over; the first is for the way from the first end. A line of such a file
// is "MILLISECONDS MBIT DELAY_MS QUEUE_BYTES". At 0 MBIT the queue waits. No packet overtakes another when the delay falls.
//
// When a packet leaves is computed when it enters, from the packet before it: that this program wakes up some
// microseconds late delays a packet by as much, and none of those that follow.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

// MAX_WAITING packets of the smallest kind are more than any queue and delay here hold.
enum { MTU = 1500, MAX_WAITING = 1 << 14, DEVICE_QUEUE = 10000 };

struct packet {
    // When the queue has sent it, and when it arrives at the other end.
    uint64_t leaves, arrives;
    uint16_t size;
    unsigned char bytes[MTU];
};

// How a way behaves for `duration` nanoseconds.
struct step {
    double bytes_per_nanosecond;
    uint64_t duration, delay, queue_bytes;
};

// One direction. Packets from `head` to `tail` wait; those from `queued` on have not left the queue.
struct way {
    int from, to;
    struct packet *ring;
    uint32_t head, queued, tail;
    uint64_t queue_bytes, random;
    double loss;
    // The step in which the newest packet leaves.
    struct step step;
    uint64_t step_ends;
    struct step *schedule;
    size_t step_count, next_step;
};

static volatile sig_atomic_t is_schedule_due;

_Noreturn static void fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fputs("link: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(1);
}

static uint64_t now_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

// From 0 up to 1 (xorshift64*).
static double next_random(uint64_t *state) {
    *state ^= *state >> 12;
    *state ^= *state << 25;
    *state ^= *state >> 27;
    return (double)((*state * 2685821657736338717u) >> 11) / 9007199254740992.0;
}

// ---------------------------------------------------------------------------------------------------- the devices

static void configure(struct ifreq *request, const char *address) {
    int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in *field = (struct sockaddr_in *)&request->ifr_addr;
    *field = (struct sockaddr_in){.sin_family = AF_INET};
    if (inet_pton(AF_INET, address, &field->sin_addr) != 1) fail("'%s' is not an IPv4 address", address);
    if (ioctl(control, SIOCSIFADDR, request) != 0) fail("cannot set %s: %m", address);
    field->sin_addr.s_addr = htonl(0xffffff00);
    if (ioctl(control, SIOCSIFNETMASK, request) != 0) fail("cannot set the netmask: %m");
    request->ifr_qlen = DEVICE_QUEUE;
    if (ioctl(control, SIOCSIFTXQLEN, request) != 0) fail("cannot set the device's queue: %m");
    request->ifr_flags = IFF_UP | IFF_RUNNING;
    if (ioctl(control, SIOCSIFFLAGS, request) != 0) fail("cannot start the device: %m");
    close(control);
}

// A device belongs to the namespace that this process is in when it opens it.
static int open_end(char *end) {
    char *address = strrchr(end, ':');
    if (address == NULL) fail("'%s' is not NAMESPACE:ADDRESS", end);
    *address++ = '\0';
    int namespace = open(end, O_RDONLY | O_CLOEXEC);
    if (namespace < 0 || setns(namespace, CLONE_NEWNET) != 0) fail("cannot enter %s: %m", end);
    close(namespace);
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    struct ifreq request = {.ifr_name = "cable", .ifr_flags = IFF_TUN | IFF_NO_PI};
    if (device < 0 || ioctl(device, TUNSETIFF, &request) != 0) fail("no TUN device: %m");
    configure(&request, address);
    return device;
}

// -------------------------------------------------------------------------------------------------- the schedule

static struct step make_step(double milliseconds, double mbit, double delay_ms, double queue_bytes) {
    return (struct step){
        .bytes_per_nanosecond = mbit / 8e3,
        .duration = (uint64_t)(milliseconds * 1e6),
        .delay = (uint64_t)(delay_ms * 1e6),
        .queue_bytes = (uint64_t)queue_bytes,
    };
}

static void read_schedule(struct way *way, const char *path) {
    FILE *file = fopen(path, "r");
    if (file == NULL) fail("cannot read %s: %m", path);
    double milliseconds, mbit, delay_ms, queue_bytes, kilobits = 0;
    while (fscanf(file, "%lf %lf %lf %lf", &milliseconds, &mbit, &delay_ms, &queue_bytes) == 4) {
        way->schedule = reallocarray(way->schedule, way->step_count + 1, sizeof(struct step));
        if (way->schedule == NULL) fail("out of memory");
        way->schedule[way->step_count++] = make_step(milliseconds, mbit, delay_ms, queue_bytes);
        kilobits += milliseconds * mbit;
    }
    if (!feof(file)) fail("%s:%zu: write MILLISECONDS MBIT DELAY_MS QUEUE_BYTES", path, way->step_count + 1);
    if (kilobits <= 0) fail("%s never sends anything", path);
    fclose(file);
}

static void note_signal(int number) { is_schedule_due = number == SIGUSR1; }

// Returns when the queue has sent these bytes, if it begins at `start`.
static uint64_t time_sent(struct way *way, double bytes, uint64_t start) {
    for (;;) {
        while (way->step_ends <= start) {
            way->step = way->schedule[way->next_step++ % way->step_count];
            way->step_ends += way->step.duration;
        }
        double room = (double)(way->step_ends - start) * way->step.bytes_per_nanosecond;
        if (room >= bytes) return start + (uint64_t)(bytes / way->step.bytes_per_nanosecond);
        bytes -= room;
        start = way->step_ends;
    }
}

// ----------------------------------------------------------------------------------------------------- the cable

// Takes in whatever the kernel has to send.
static void take_in(struct way *way, uint64_t now) {
    while (way->tail - way->head < MAX_WAITING) {
        struct packet *packet = &way->ring[way->tail % MAX_WAITING];
        ssize_t size = read(way->from, packet->bytes, MTU);
        if (size <= 0) return;
        if (next_random(&way->random) < way->loss) continue;
        if (way->queue_bytes + (uint64_t)size > way->step.queue_bytes) continue;
        uint64_t before = way->queued == way->tail ? now : way->ring[(way->tail - 1) % MAX_WAITING].leaves;
        packet->size = (uint16_t)size;
        packet->leaves = time_sent(way, (double)size, before);
        packet->arrives = packet->leaves + way->step.delay;
        way->queue_bytes += (uint64_t)size;
        way->tail++;
    }
}

// Hands over what has arrived. Returns when the next packet leaves the queue or arrives; UINT64_MAX: none waits.
static uint64_t hand_over(struct way *way, uint64_t now) {
    for (; way->queued != way->tail && way->ring[way->queued % MAX_WAITING].leaves <= now; way->queued++) {
        way->queue_bytes -= way->ring[way->queued % MAX_WAITING].size;
    }
    for (; way->head != way->queued && way->ring[way->head % MAX_WAITING].arrives <= now; way->head++) {
        struct packet *packet = &way->ring[way->head % MAX_WAITING];
        // EIO: the device is down, as it is while it is being renamed. A real cable loses the packet too.
        bool has_failed = write(way->to, packet->bytes, packet->size) < 0 && errno != EAGAIN && errno != EIO;
        if (has_failed) fail("cannot hand a packet over: %m");
    }
    return way->head == way->tail ? UINT64_MAX : way->ring[way->head % MAX_WAITING].arrives;
}

_Noreturn static void carry(struct way ways[2]) {
    for (;;) {
        uint64_t now = now_nanoseconds(), next = UINT64_MAX;
        for (int index = 0; index < 2; index++) {
            hand_over(&ways[index], now);
            if (is_schedule_due && ways[index].step_ends == UINT64_MAX) ways[index].step_ends = now;
            take_in(&ways[index], now);
            uint64_t due = hand_over(&ways[index], now);
            if (due < next) next = due;
        }
        uint64_t wait = next == UINT64_MAX ? 1000000000 : next > now ? next - now : 0;
        struct timespec timeout = {.tv_sec = (time_t)(wait / 1000000000), .tv_nsec = (long)(wait % 1000000000)};
        struct pollfd ends[2] = {{.fd = ways[0].from, .events = POLLIN}, {.fd = ways[1].from, .events = POLLIN}};
        ppoll(ends, 2, &timeout, NULL);
    }
}

int main(int count, char **words) {
    bool has_schedules = count == 10;
    if (count != 8 && !has_schedules) {
        fputs("usage: link NAMESPACE:ADDRESS NAMESPACE:ADDRESS MBIT DELAY_MS QUEUE_BYTES LOSS_PERCENT SEED [SCHEDULE SCHEDULE]\n",
              stderr);
        return 64;
    }
    if (atof(words[3]) <= 0) fail("MBIT must be more than 0");
    if (has_schedules) signal(SIGUSR1, note_signal);
    struct way ways[2];
    int ends[2] = {open_end(words[1]), open_end(words[2])};
    for (int index = 0; index < 2; index++) {
        ways[index] = (struct way){.from = ends[index], .to = ends[1 - index], .ring = calloc(MAX_WAITING, sizeof(struct packet))};
        if (ways[index].ring == NULL) fail("out of memory");
        ways[index].step = make_step(0, atof(words[3]), atof(words[4]), atof(words[5]));
        ways[index].step_ends = UINT64_MAX;
        ways[index].loss = atof(words[6]) / 100;
        if (has_schedules) read_schedule(&ways[index], words[8 + index]);
        // Far apart, and never 0.
        ways[index].random = (strtoull(words[7], NULL, 10) * 2 + (uint64_t)index + 1) * 0x9e3779b97f4a7c15u;
    }
    // The default slack lets the kernel wake us 50 microseconds late.
    prctl(PR_SET_TIMERSLACK, 1000);
    puts("ready");
    fflush(stdout);
    carry(ways);
}
