#include "net/sys/memory.h"

#include <stdlib.h>
#include <unistd.h>

#include "needle/bytes.h"
#include "net/sys/cgroup.h"

struct memory_room memory_room(const char *root)
{
    struct cgroup_memory cgroup = cgroup_memory(root);

    return (struct memory_room){
        .free_bytes = min_u64(kernel_file_number(root, "proc/meminfo", "MemFree:", 0) << 10, cgroup.unused_bytes),
        .available_bytes = min_u64(kernel_file_number(root, "proc/meminfo", "MemAvailable:", 0) << 10, cgroup.limit_bytes),
    };
}

uint64_t memory_total_bytes(const char *root)
{
    return kernel_file_number(root, "proc/meminfo", "MemTotal:", 0) << 10;
}

size_t memory_page_bytes(void)
{
    return (size_t)sysconf(_SC_PAGESIZE);
}

void *memory_io_buffer(size_t bytes)
{
    void *buffer;

    return posix_memalign(&buffer, memory_page_bytes(), bytes) == 0 ? buffer : NULL;
}
