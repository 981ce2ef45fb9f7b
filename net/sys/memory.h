/* The memory still available to this process, which is the least that the machine and its cgroups allow, and pages. */
#ifndef DFS_NET_SYS_MEMORY_H
#define DFS_NET_SYS_MEMORY_H

#include <stddef.h>
#include <stdint.h>

#define MEMORY_PAGE_BYTES_MIN 4096u

struct memory_room {
    uint64_t free_bytes;      /* unused, not even as cache */
    uint64_t available_bytes; /* including reclaimable page cache; in a cgroup, at most its limit */
};

/* Reads /proc and /sys below `root`, which is "" except in tests.  Both values are 0 if unknown.  Any thread; never waits for a
 * disk. */
struct memory_room memory_room(const char *root);

/* The memory of the machine, whatever the cgroups allow; 0 if unknown.  Otherwise like memory_room(). */
uint64_t memory_total_bytes(const char *root);

/* The unit of mappings and of the page cache: a power of two, 4 KiB on x86-64, up to 64 KiB on arm64 and POWER.  No system call;
 * any thread. */
size_t memory_page_bytes(void);

/* malloc() for a large buffer that is filled from files or sockets; it begins at a page.  A large block of malloc() begins 16 bytes
 * after one, and AMD's Zen 3 copies twenty times as slowly if the target's offset in its page is 1 to 31 above the source's. */
void *memory_io_buffer(size_t bytes);

#endif
