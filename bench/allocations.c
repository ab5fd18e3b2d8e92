// Counts what a program allocates. Preloaded (LD_PRELOAD), it stands in front of glibc's allocator:
//
//   cc -O2 -shared -fPIC -o allocations.so allocations.c
//   LD_PRELOAD=./allocations.so PROGRAM
//
// The program finds the functions below by dlsym. Every call that may return new memory counts as one allocation, in
// whichever thread; free does not count. For a program that knows nothing of this, ALLOCATIONS_FILE may name a file of
// eight bytes: the count is kept there, as a uint64_t.
//
// glibc's own names for its allocator are used, not dlsym(RTLD_NEXT): that allocates itself, before there is anything to
// allocate with.

#define _GNU_SOURCE
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);

static atomic_uint_fast64_t own_count, *counted = &own_count;
static atomic_int trace_descriptor = -1;
// What a trace allocates itself is not traced.
static _Thread_local bool is_tracing;
static uintptr_t program_origin;

// How many allocations there have been since the program began.
uint64_t allocations_counted(void) { return atomic_load_explicit(counted, memory_order_relaxed); }

__attribute__((constructor)) static void count_in_file(void) {
    const char *path = getenv("ALLOCATIONS_FILE");
    int file = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    if (file < 0) return;
    void *shared = mmap(NULL, sizeof *counted, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (shared != MAP_FAILED) counted = shared;
    close(file);
}

static int note_origin(struct dl_phdr_info *program, size_t size, void *unused) {
    (void)size, (void)unused;
    program_origin = program->dlpi_addr;
    return 1;  // the program itself comes first
}

// From now on, writes the stack of each allocation to a descriptor: the return addresses, innermost first, counted from
// where the program was loaded, then a zero; each is a uint64_t. -1: no longer.
void allocations_trace(int descriptor) {
    dl_iterate_phdr(note_origin, NULL);
    atomic_store(&trace_descriptor, descriptor);
}

static void write_stack(int descriptor) {
    void *frames[64];
    uint64_t record[65] = {0};
    int depth = backtrace(frames, 64);
    for (int index = 0; index < depth; index++) record[index] = (uintptr_t)frames[index] - program_origin;
    if (write(descriptor, record, sizeof record[0] * (depth + 1)) < 0) allocations_trace(-1);
}

static void count(void) {
    atomic_fetch_add_explicit(counted, 1, memory_order_relaxed);
    int descriptor = atomic_load_explicit(&trace_descriptor, memory_order_relaxed);
    if (descriptor < 0 || is_tracing) return;
    is_tracing = true;
    write_stack(descriptor);
    is_tracing = false;
}

void *malloc(size_t size) {
    count();
    return __libc_malloc(size);
}

void *calloc(size_t number, size_t size) {
    count();
    return __libc_calloc(number, size);
}

void *realloc(void *old, size_t size) {
    count();
    return __libc_realloc(old, size);
}

void *memalign(size_t alignment, size_t size) {
    count();
    return __libc_memalign(alignment, size);
}

void *aligned_alloc(size_t alignment, size_t size) {
    count();
    return __libc_memalign(alignment, size);
}

int posix_memalign(void **result, size_t alignment, size_t size) {
    if (alignment % sizeof(void *) != 0 || alignment == 0 || (alignment & (alignment - 1)) != 0) return EINVAL;
    count();
    void *memory = __libc_memalign(alignment, size);
    if (memory == NULL) return ENOMEM;
    *result = memory;
    return 0;
}
