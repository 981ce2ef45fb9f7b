/* Compares the CPU time of the process with its limit, second by second. */
#include "net/sys/cpu_shortage.h"

#include <stdbool.h>

#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/process.h"

#define WINDOW_MS     900u
/* A quota is granted ten times a second, so a window may miss a tenth of it. */
#define SHORT_PERCENT 85u
#define LIMIT_KEPT_MS 5000u /* a limit may change while the process runs */
#define AFTERMATH_MS  5000u /* for which the peers may still be working off their queues */
#define LASTING_MS    3000u
#define REPORTED_MS   15000u /* the same after a shortage that has lasted so long */

static struct {
    uint64_t began_ms, cpu_ns; /* of the present window */
    uint64_t limit_read_ms;
    uint32_t millicpus;
    uint64_t spare_ms, short_ms, lasting_ms; /* the end of the last window with time to spare, without, and long without */
} meter;

static _Atomic uint32_t grace_ms, reported_millicpus;

static void judge_window(uint64_t used_ns, uint64_t now_ms)
{
    uint64_t allowed_ns = (now_ms - meter.began_ms) * meter.millicpus * (NS_PER_MS / 1000);

    if (used_ns < allowed_ns / 100 * SHORT_PERCENT)
        meter.spare_ms = now_ms;
    else
        meter.short_ms = now_ms;
    if (now_ms >= meter.spare_ms + LASTING_MS)
        meter.lasting_ms = now_ms;
    bool is_reported = meter.lasting_ms != 0 && now_ms < meter.lasting_ms + REPORTED_MS;

    if (is_reported && reported_millicpus == 0)
        log_warning("this process is short of CPU time, so it waits longer for other nodes");
    reported_millicpus = is_reported ? meter.millicpus : 0;
    grace_ms = is_reported || (meter.short_ms != 0 && now_ms < meter.short_ms + AFTERMATH_MS) ? CPU_SHORTAGE_GRACE_MS : 0;
}

void cpu_shortage_tick(void)
{
    uint64_t now_ms = clock_mono_ms();

    if (meter.began_ms != 0 && now_ms < meter.began_ms + WINDOW_MS)
        return;
    uint64_t cpu_ns = process_cpu_ns();

    if (meter.began_ms == 0 || now_ms >= meter.limit_read_ms + LIMIT_KEPT_MS) {
        meter.millicpus = cgroup_usable_millicpus("");
        meter.limit_read_ms = now_ms;
    }
    if (meter.began_ms == 0)
        meter.spare_ms = now_ms;
    else
        judge_window(cpu_ns > meter.cpu_ns ? cpu_ns - meter.cpu_ns : 0, now_ms);
    meter.began_ms = now_ms;
    meter.cpu_ns = cpu_ns;
}

uint32_t cpu_shortage_grace_ms(void)
{
    return grace_ms;
}

uint32_t cpu_shortage_millicpus(void)
{
    return reported_millicpus;
}
