/* Whether a disk's random reads are slow, and whether its flushes are.  These are independent: a controller's cache hides the
 * platters from flushes but not from reads, and some SSDs flush slowly.  volume/disks/DESIGN.md gives the method and the uses. */
#ifndef DFS_NET_SYS_DISK_LATENCY_H
#define DFS_NET_SYS_DISK_LATENCY_H

/* The values are those of DiskLatency in net/pb/master.proto, and of the options' choices auto, fast and slow. */
enum disk_latency { DISK_LATENCY_UNKNOWN, DISK_LATENCY_FAST, DISK_LATENCY_SLOW };

struct disk_latencies {
    enum disk_latency reads, flushes;
};

#endif
