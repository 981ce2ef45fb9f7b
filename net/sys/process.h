/* What this process uses, as /proc/self reports it.  Any thread; never waits for a disk.  A value is 0 where /proc is missing. */
#ifndef DFS_NET_SYS_PROCESS_H
#define DFS_NET_SYS_PROCESS_H

#include <stdint.h>

struct process_memory {
    uint64_t virtual_bytes, resident_bytes;
};
/* The address space in use, and how much of it is in memory. */
struct process_memory process_memory(void);

/* User and system time of all threads, without child processes. */
uint64_t process_cpu_ns(void);
/* When the process was started, in nanoseconds of Unix time; accurate to a second. */
uint64_t process_start_ns(void);
/* Before Linux 6.2 this takes time in proportion to the result. */
uint64_t process_open_fds(void);
/* The soft limit of a resource (RLIMIT_NOFILE); UINT64_MAX: there is none. */
uint64_t process_limit(int resource);

#endif
