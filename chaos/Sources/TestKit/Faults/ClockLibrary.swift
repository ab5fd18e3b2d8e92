/// The source of the library that `ClockRate` preloads. It is C because it interposes libc symbols.
enum ClockLibrary {
    static let source = #"""
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <errno.h>
        #include <poll.h>
        #include <pthread.h>
        #include <signal.h>
        #include <stdint.h>
        #include <stdlib.h>
        #include <sys/epoll.h>
        #include <sys/syscall.h>
        #include <sys/time.h>
        #include <sys/timerfd.h>
        #include <time.h>
        #include <unistd.h>

        // Times in nanoseconds.
        typedef int64_t ns;
        static double rate = 1;
        // The reading of each clock at startup, by clock id.
        static ns origin[16];
        // The clock of each timer, by its descriptor.
        static unsigned char timers[65536];

        static ns to_ns(struct timespec t) { return t.tv_sec * (ns)1000000000 + t.tv_nsec; }
        static struct timespec to_timespec(ns t) {
            if (t < 0) t = 0;
            return (struct timespec){t / 1000000000, t % 1000000000};
        }
        static ns real_now(clockid_t clock) {
            struct timespec t;
            return syscall(SYS_clock_gettime, clock, &t) ? 0 : to_ns(t);
        }
        static __attribute__((constructor)) void begin(void) {
            const char *text = getenv("GOTUNNEL_CHAOS_CLOCK_RATE");
            for (int clock = 0; clock < 16; clock++) origin[clock] = real_now(clock);
            if (text && atof(text) > 0) rate = atof(text);
        }
        // CPU-time clocks (2, 3 and negative ids) are not scaled.
        static int is_scaled(clockid_t clock) { return clock >= 0 && clock < 12 && clock != 2 && clock != 3 && origin[clock]; }
        // Conversions between the kernel's time and the program's.
        static ns to_fake(clockid_t clock, ns real) { return origin[clock] + (ns)((double)(real - origin[clock]) * rate); }
        static ns to_real(clockid_t clock, ns fake) { return origin[clock] + (ns)((double)(fake - origin[clock]) / rate); }
        // Scales a timeout without rounding it to 0, which would disarm a timer.
        static ns span(ns t) { return t > 0 && t / rate < 1 ? 1 : (ns)(t / rate); }
        static int milliseconds(int t) { return t <= 0 ? t : (int)(t / rate + 0.999); }

        int clock_gettime(clockid_t clock, struct timespec *t) {
            if (syscall(SYS_clock_gettime, clock, t)) return -1;
            if (is_scaled(clock)) *t = to_timespec(to_fake(clock, to_ns(*t)));
            return 0;
        }
        int gettimeofday(struct timeval *t, void *zone) {
            struct timespec now;
            clock_gettime(CLOCK_REALTIME, &now);
            *t = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
            return 0;
        }
        time_t time(time_t *t) {
            struct timespec now;
            clock_gettime(CLOCK_REALTIME, &now);
            if (t) *t = now.tv_sec;
            return now.tv_sec;
        }
        int timerfd_create(int clock, int flags) {
            int file = syscall(SYS_timerfd_create, clock, flags);
            if (file >= 0 && file < 65536) timers[file] = clock;
            return file;
        }
        int timerfd_settime(int file, int flags, const struct itimerspec *new, struct itimerspec *old) {
            struct itimerspec t = *new;
            clockid_t clock = file >= 0 && file < 65536 ? timers[file] : CLOCK_MONOTONIC;
            ns value = to_ns(t.it_value);
            if (value) t.it_value = to_timespec(flags & TFD_TIMER_ABSTIME && is_scaled(clock) ? to_real(clock, value) : span(value));
            if (value && !to_ns(t.it_value)) t.it_value.tv_nsec = 1;
            t.it_interval = to_timespec(span(to_ns(t.it_interval)));
            return syscall(SYS_timerfd_settime, file, flags, &t, old);
        }
        int epoll_wait(int file, struct epoll_event *events, int count, int wait) {
            return syscall(SYS_epoll_pwait, file, events, count, milliseconds(wait), NULL, 8);
        }
        int poll(struct pollfd *files, nfds_t count, int wait) {
            struct timespec t = to_timespec((ns)milliseconds(wait) * 1000000);
            return syscall(SYS_ppoll, files, count, wait < 0 ? NULL : &t, NULL, 8);
        }
        int ppoll(struct pollfd *files, nfds_t count, const struct timespec *limit, const sigset_t *mask) {
            struct timespec t = {0, 0};
            if (limit) t = to_timespec(span(to_ns(*limit)));
            return syscall(SYS_ppoll, files, count, limit ? &t : NULL, mask, 8);
        }
        int epoll_pwait(int file, struct epoll_event *events, int count, int wait, const sigset_t *mask) {
            return syscall(SYS_epoll_pwait, file, events, count, milliseconds(wait), mask, 8);
        }
        int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *lock, clockid_t clock, const struct timespec *t) {
            static int (*own)(pthread_cond_t *, pthread_mutex_t *, clockid_t, const struct timespec *);
            if (!own) own = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
            struct timespec until = to_timespec(to_real(clock, to_ns(*t)));
            return own(condition, lock, clock, &until);
        }
        int clock_nanosleep(clockid_t clock, int flags, const struct timespec *t, struct timespec *rest) {
            ns end = to_ns(*t);
            struct timespec wait = to_timespec(flags & TIMER_ABSTIME ? (is_scaled(clock) ? to_real(clock, end) : end) : span(end));
            return syscall(SYS_clock_nanosleep, clock, flags, &wait, rest) ? errno : 0;
        }
        int nanosleep(const struct timespec *t, struct timespec *rest) {
            int failure = clock_nanosleep(CLOCK_MONOTONIC, 0, t, rest);
            return failure ? (errno = failure, -1) : 0;
        }
        int usleep(useconds_t t) {
            struct timespec wait = to_timespec((ns)t * 1000);
            return nanosleep(&wait, NULL);
        }
        unsigned sleep(unsigned t) {
            struct timespec wait = {t, 0}, rest = {0, 0};
            return nanosleep(&wait, &rest) ? rest.tv_sec : 0;
        }
        int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *t) {
            // The condition variable's clock cannot be queried, but only CLOCK_REALTIME counts from 1970.
            ns end = to_ns(*t), real = to_fake(CLOCK_REALTIME, real_now(CLOCK_REALTIME));
            clockid_t clock = end > real / 2 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
            return pthread_cond_clockwait(condition, lock, clock, t);
        }

        """#
}
