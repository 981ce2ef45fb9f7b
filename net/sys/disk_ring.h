/* The part of disk.h with which an event loop waits for the disk without a second thread.
 *
 * A *load* brings short ranges of files into the page cache through the loop's io_uring, and tells the loop when they are there. It
 * delivers no bytes: the caller then reads them with disk_read_cached().  So every byte still passes the table of disk.h, and the
 * kernel never writes to a caller's memory, which lets a loop end while its disk hangs.
 *
 * A loop opens its ring at its first load.  Where the kernel or a seccomp filter forbids that, no load starts. */
#ifndef DFS_NET_SYS_DISK_RING_H
#define DFS_NET_SYS_DISK_RING_H

#include <stdint.h>
#include <sys/queue.h>

#define DISK_LOAD_RANGES_MAX 32u
/* Of one range: any 64 KiB of a virtual disk or a file, with the checksums of their blocks. */
#define DISK_LOAD_BYTES_MAX  (72u << 10)

struct disk_range {
    int fd; /* has passed disk_ring_prepare(), and stays open until the load is done */
    uint32_t bytes;
    uint64_t pos;
};

struct disk_load {
    /* Called once on the loop, and never inside disk_load_start().  Without is_loaded, a read has failed or has met the end of its
     * file, or the loop has stopped. */
    void (*done)(struct disk_load *l, bool is_loaded);

    /* private */
    LIST_ENTRY(disk_load) link;
    uint32_t running_count;
    uint64_t missing_bytes;
};

/* Returns whether a loop can start loads of this file without waiting, and makes the kernel keep the map of its blocks in memory
 * for that.  The caller must also keep loads apart from disk_truncate() and disk_punch_hole().  It may block. */
bool disk_ring_prepare(int fd);

/* Lets no load start on the calling thread from now on. */
void disk_ring_forgo(void);

/* Starts to load 1 to DISK_LOAD_RANGES_MAX ranges.  The kernel gets them after the events of this step, with one call for all
 * loads.  Returns false, and has done nothing, if the loop has no ring or no room in it.  Loop thread. */
bool disk_load_start(struct disk_load *l, const struct disk_range *ranges, uint32_t count);

#endif
