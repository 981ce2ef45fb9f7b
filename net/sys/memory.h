/* How much memory this process may still come by: the least that the machine and its control groups allow.  And the size of
 * its pages. */
#ifndef DFS_NET_SYS_MEMORY_H
#define DFS_NET_SYS_MEMORY_H

#include <stddef.h>
#include <stdint.h>

#define MEMORY_PAGE_BYTES_MIN 4096u

struct memory_room {
    uint64_t free_bytes;      /* used by nobody, not even as cache */
    uint64_t available_bytes; /* with what the page cache would give up; in a control group, at most its limit */
};

/* Reads /proc and /sys below `root`, which is "" but in tests.  Both are 0 when the kernel does not tell.  Any thread; never waits
 * for a disk. */
struct memory_room memory_room(const char *root);

/* The unit of mappings and of the page cache: a power of two, 4 KiB on x86-64, up to 64 KiB on arm64 and POWER.  No system call;
 * any thread. */
size_t memory_page_bytes(void);

#endif
