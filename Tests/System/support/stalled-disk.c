// Preloaded, it blocks fsync(2) and fdatasync(2) until a test lets them go on. See disks.py.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long long started;
static atomic_int blocked;

__attribute__((constructor)) static void note_start(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    started = now.tv_sec * 1000000000LL + now.tv_nsec;
}

// The link DIRECTORY/stalled holds a time: the programs that started later are stalled.
static int is_stalled(void) {
    char since[32] = {0};
    return readlink(DIRECTORY "/stalled", since, sizeof since - 1) > 0 && started > atoll(since);
}

static int flush(long call, int descriptor) {
    blocked++;
    if (is_stalled()) close(open(DIRECTORY "/waiting", O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    while (is_stalled()) usleep(10000);
    blocked--;
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return flush(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return flush(SYS_fdatasync, descriptor); }

// A real fsync cannot be interrupted, so the kernel waits for it before it replaces the program.
int execve(const char *path, char *const arguments[], char *const environment[]) {
    while (blocked > 0) usleep(10000);
    return syscall(SYS_execve, path, arguments, environment);
}
