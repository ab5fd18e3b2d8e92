// A library to preload, which adds SHIFT seconds to the wall clock. libfaketime cannot be used: it changes the environment
// before the Swift runtime starts, which then does not find the program's arguments.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += SHIFT;
    return 0;
}

int gettimeofday(struct timeval *now, void *zone) {
    if (syscall(SYS_gettimeofday, now, zone) != 0) return -1;
    now->tv_sec += SHIFT;
    return 0;
}

time_t time(time_t *result) {
    struct timeval now;
    gettimeofday(&now, NULL);
    return result ? (*result = now.tv_sec) : now.tv_sec;
}

// A deadline by the monotonic clock, which counts from the boot, is far smaller than one by the wall clock.
static struct timespec unshifted(const struct timespec *deadline) {
    return (struct timespec){deadline->tv_sec - (deadline->tv_sec > 1000000000 ? SHIFT : 0), deadline->tv_nsec};
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec real = unshifted(deadline);
    return ((typeof(&sem_timedwait))dlsym(RTLD_NEXT, "sem_timedwait"))(semaphore, &real);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    struct timespec real = unshifted(deadline);
    return ((typeof(&pthread_cond_timedwait))dlsym(RTLD_NEXT, "pthread_cond_timedwait"))(condition, mutex, &real);
}
