// Linked into the programs by scripts/build, so that they run with glibc 2.34 and the libstdc++ of GCC 11, as in RHEL 9.
// The Swift runtime is precompiled, so its calls can be redirected only by the linker: --wrap=NAME sends them to __wrap_NAME.

// Declared by hand: the headers of a newer glibc would rename the calls below to the functions that this file defines.
#include <stdarg.h>
#include <stddef.h>
long strtol(const char *, char **, int);
long long strtoll(const char *, char **, int);
unsigned long strtoul(const char *, char **, int);
int vsscanf(const char *, const char *, va_list);
void __assert_fail(const char *, const char *, unsigned, const char *);
size_t strlen(const char *);
size_t strnlen(const char *, size_t);
void *memcpy(void *, const void *, size_t);

// Functions that got a new symbol version. The libraries keep the old one.

#if defined(__x86_64__)
#define FIRST_GLIBC "GLIBC_2.2.5"
#elif defined(__aarch64__)
#define FIRST_GLIBC "GLIBC_2.17"
#else
#error "gotunnel is built for x86-64 and arm64; for another architecture, add the first version of its glibc here"
#endif

// glibc 2.35 dropped the System V error handling of these two.
double old_hypot(double, double);
float old_hypotf(float, float);
__asm__(".symver old_hypot, hypot@" FIRST_GLIBC);
__asm__(".symver old_hypotf, hypotf@" FIRST_GLIBC);
double __wrap_hypot(double x, double y) { return old_hypot(x, y); }
float __wrap_hypotf(float x, float y) { return old_hypotf(x, y); }

// Since GCC 12, a thread can be cancelled in std::condition_variable::wait. The programs cancel no threads.
void old_wait(void *, void *);
__asm__(".symver old_wait, _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE@GLIBCXX_3.4.11");
void __wrap__ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE(void *variable, void *lock) { old_wait(variable, lock); }

// Functions that a runtime compiled on a newer system expects, such as Debian's for arm64.

// glibc 2.38: the C23 variants also accept the prefix 0b.
long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }
long long __isoc23_strtoll(const char *text, char **end, int base) { return strtoll(text, end, base); }
unsigned long __isoc23_strtoul(const char *text, char **end, int base) { return strtoul(text, end, base); }

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    va_end(arguments);
    return count;
}

// Also glibc 2.38. Weak, because a libdispatch that was compiled without it has its own.
__attribute__((weak)) size_t strlcpy(char *target, const char *source, size_t size) {
    size_t length = strlen(source);
    if (size > 0) {
        size_t copied = length < size ? length : size - 1;
        memcpy(target, source, copied);
        target[copied] = '\0';
    }
    return length;
}

size_t strlcat(char *target, const char *source, size_t size) {
    size_t used = strnlen(target, size);
    return used + strlcpy(target + used, source, size - used);
}

// GCC 12: std::__glibcxx_assert_fail, which the headers of GCC 15 call in code that was compiled without optimisation.
void __wrap__ZSt21__glibcxx_assert_failPKciS0_S0_(const char *file, int line, const char *function, const char *condition) {
    __assert_fail(condition, file, line, function);
}

// libdispatch changes the nice value of each worker thread that it starts, and logs every failure. The units forbid the call, and
// all threads should keep the priority that the operator gave the process. Nothing else in the programs calls it.
int __wrap_setpriority(int which, unsigned who, int priority) {
    (void)which, (void)who, (void)priority;
    return 0;
}
