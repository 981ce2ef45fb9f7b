/* Writes the resource usage and the build of this process as Prometheus text. */
#include "net/health/process_metrics.h"

#include <sys/resource.h>

#include "net/sys/process.h"
#include "net/version.h"

/* As Go names them, since SeaweedFS's label is "goarch". */
#if defined(__x86_64__)
#define ARCH_NAME "amd64"
#elif defined(__aarch64__)
#define ARCH_NAME "arm64"
#elif defined(__powerpc64__) && defined(__LITTLE_ENDIAN__)
#define ARCH_NAME "ppc64le"
#elif defined(__riscv) && defined(__LP64__)
#define ARCH_NAME "riscv64"
#elif defined(__s390x__)
#define ARCH_NAME "s390x"
#else
#define ARCH_NAME "unknown"
#endif

static void put_gauge(struct text_buffer *out, const char *name, const char *help, uint64_t value)
{
    metric_text_head(out, name, "gauge", help);
    metric_text_u64(out, name, "", value);
}

void process_metrics(struct text_buffer *out, void *arg)
{
    struct process_memory memory = process_memory();

    (void)arg;
    metric_text_head(out, "SeaweedFS_build_info", "gauge", "What is running.");
    metric_text_u64(out, "SeaweedFS_build_info",
                    "commit=\"\",goarch=\"" ARCH_NAME "\",goos=\"linux\",sizelimit=\"8000GB\",version=\"" DFS_NAME_AND_VERSION "\"",
                    1);
    metric_text_head(out, "process_cpu_seconds_total", "counter", "User and system CPU time.");
    metric_text_seconds(out, "process_cpu_seconds_total", "", process_cpu_ns());
    put_gauge(out, "process_max_fds", "Limit on open file descriptors.", process_limit(RLIMIT_NOFILE));
    put_gauge(out, "process_virtual_memory_max_bytes", "Limit on the address space.", process_limit(RLIMIT_AS));
    if (memory.virtual_bytes == 0) /* without /proc the rest is unknown */
        return;
    put_gauge(out, "process_open_fds", "Open file descriptors.", process_open_fds());
    put_gauge(out, "process_resident_memory_bytes", "Resident memory.", memory.resident_bytes);
    put_gauge(out, "process_virtual_memory_bytes", "Address space in use.", memory.virtual_bytes);
    metric_text_head(out, "process_start_time_seconds", "gauge", "When the process started, in Unix time.");
    metric_text_seconds(out, "process_start_time_seconds", "", process_start_ns());
}
