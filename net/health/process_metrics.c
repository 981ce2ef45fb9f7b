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

void process_metrics(struct text_buffer *out)
{
    struct process_memory memory = process_memory();
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_build_info", "Version and platform of this binary.");

    metric_put(f, LABELS("commit", version_commit, "goarch", ARCH_NAME, "goos", "linux", "sizelimit", "8000GB",
                         "version", (DFS_NAME_AND_VERSION)), 1);
    f = metric_family(out, METRIC_COUNTER, "process_cpu_seconds_total", "User and system CPU time.");
    metric_put_seconds(f, NULL, process_cpu_ns());
    metric_put_gauge(out, "process_max_fds", "Limit on open file descriptors.", process_limit(RLIMIT_NOFILE));
    metric_put_gauge(out, "process_virtual_memory_max_bytes", "Limit on the address space.", process_limit(RLIMIT_AS));
    if (memory.virtual_bytes == 0) /* without /proc the rest is unknown */
        return;
    metric_put_gauge(out, "process_open_fds", "Open file descriptors.", process_open_fds());
    metric_put_gauge(out, "process_resident_memory_bytes", "Resident memory.", memory.resident_bytes);
    metric_put_gauge(out, "process_virtual_memory_bytes", "Address space in use.", memory.virtual_bytes);
    f = metric_family(out, METRIC_GAUGE, "process_start_time_seconds", "Unix time at which the process started.");
    metric_put_seconds(f, NULL, process_start_ns());
}
