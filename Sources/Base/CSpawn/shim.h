#pragma once
#include <spawn.h>
#include <sys/signalfd.h>
#include <sys/xattr.h>

// glibc 2.34 and later; <spawn.h> shows it only to programs that define _GNU_SOURCE before anything else.
int posix_spawn_file_actions_addclosefrom_np(posix_spawn_file_actions_t *actions, int from);

// <string.h> hides it in the same way.
void *memmem(const void *haystack, size_t haystack_length, const void *needle, size_t needle_length);

// <sys/mman.h> hides it in the same way.
int memfd_create(const char *name, unsigned int flags);
