/* How much memory this process may still come by: the least that the machine and its control groups allow. */
#ifndef DFS_NET_SYS_MEMORY_H
#define DFS_NET_SYS_MEMORY_H

#include <stdint.h>

struct memory_room {
    uint64_t free_bytes;      /* used by nobody, not even as cache */
    uint64_t available_bytes; /* with what the page cache would give up; in a control group, at most its limit */
};

/* Reads /proc and /sys below `root`, which is "" but in tests.  Both are 0 when the kernel does not tell.  Any thread; never waits
 * for a disk. */
struct memory_room memory_room(const char *root);

#endif
