/* The limits that the control groups of this process set, in version 1 or 2.  The limits of all ancestors apply too.
 *
 * The functions read /proc and /sys below `root`, which is "" except in tests.  Any thread; they never wait for a disk. */
#ifndef DFS_NET_SYS_CGROUP_H
#define DFS_NET_SYS_CGROUP_H

#include <stdint.h>

struct cgroup_memory {
    uint64_t limit_bytes;
    uint64_t unused_bytes; /* the least that is left under any limit, with the page cache counted as used */
};

/* Both values are huge if there is no limit. */
struct cgroup_memory cgroup_memory(const char *root);

/* The CPU time that the process may use, in thousandths of a CPU and rounded up.  UINT32_MAX if there is no limit. */
uint32_t cgroup_cpu_quota(const char *root);

/* The same, but at most the CPUs that the process may run on (its cpuset and affinity). */
uint32_t cgroup_usable_millicpus(const char *root);

/* The number of CPUs to size thread pools for: that time in whole CPUs, rounded up.  At least 1. */
uint32_t cgroup_usable_cpus(void);

/* Half of those CPUs, rounded down, from 1 to 8: the default number of a gateway's loops.  The other half is left to hashing, to
 * the kernel's network stack, and to a volume server on the same host. */
uint32_t cgroup_default_loops(void);

/* The number after `key` in the file dir/name of /proc or /sys, or `otherwise`.  The key "" gives the first word. */
uint64_t kernel_file_number(const char *dir, const char *name, const char *key, uint64_t otherwise);

#endif
