/* Compares the CPU time of the process with its limit, and the time for which each loop has waited for a CPU with the time that has
 * passed, second by second. */
#include "net/sys/cpu_shortage.h"

#include <sys/resource.h>
#include <unistd.h>

#include "needle/bytes.h"
#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/process.h"
#include "net/sys/thread.h"

#define WINDOW_MS     900u
/* A quota is granted ten times a second, so a window may miss a tenth of it. */
#define SHORT_PERCENT 85u
#define LIMIT_KEPT_MS 5000u /* a limit may change while the process runs */
#define AFTERMATH_MS  5000u /* for which the peers may still be working off their queues */
#define LASTING_MS    3000u
#define REPORTED_MS   15000u /* the same after a shortage that has lasted so long */

/* Under a quota that a neighbor uses up, the worst loop waits 30 to 75 % of the time if the process gets 1.7 times what it needs,
 * and 75 to 99 % if it has a backlog. */
#define WAITING_PERCENT  50u
#define STARVING_PERCENT 85u
#define LOOP_WINDOW_MS   500u  /* a loop is measured once a second, but is late by varying times */
#define LOOP_KEPT_MS     1500u /* for which that result counts */
#define BUSY_WINDOW_MS   100u  /* a benchmark has it measured more often, because its phases may be short */

/* For how long a loop had waited for a CPU, and had run or waited, at one moment. */
struct reading {
    uint64_t ms, waited_ns, busy_ns;
};

/* One sign of a shortage: the end of the last window without it, with it, and long with it. */
struct sign {
    uint64_t spare_ms, short_ms, lasting_ms;
};

static struct {
    uint64_t began_ms, cpu_ns; /* of the present window */
    uint64_t limit_read_ms;
    uint32_t millicpus;
    struct sign at_limit, waiting, starving;
} meter;

static _Atomic uint64_t waiting_until_ms, starving_until_ms;
static _Atomic uint32_t grace_ms, reported_millicpus;
static _Atomic bool is_reported, is_acute;

static uint64_t percent_of(uint64_t ns, uint64_t ms)
{
    return min_u64(ns / ms / (NS_PER_MS / 100), 100);
}

static void judge_loop(const struct reading *from, const struct reading *to)
{
    if (from->ms == 0 || getpriority(PRIO_PROCESS, 0) > getpriority(PRIO_PROCESS, (id_t)getpid()))
        return;
    uint64_t percent = percent_of(to->waited_ns - from->waited_ns, to->ms - from->ms), now_ms = to->ms;

    if (percent >= STARVING_PERCENT)
        starving_until_ms = now_ms + LOOP_KEPT_MS;
    if (percent >= WAITING_PERCENT) {
        waiting_until_ms = now_ms + LOOP_KEPT_MS;
        grace_ms = CPU_SHORTAGE_GRACE_MS; /* calls would time out before the end of the window */
    }
}

uint64_t cpu_shortage_measure_loop(void)
{
    static thread_local struct reading last, judged;
    static thread_local uint64_t busy_percent;
    struct reading now = {.ms = clock_mono_ms()};

    if (now.ms < last.ms + BUSY_WINDOW_MS)
        return busy_percent;
    if ((now.waited_ns = thread_waited_ns()) < last.waited_ns) /* the file could not be opened */
        return busy_percent;
    now.busy_ns = now.waited_ns + clock_thread_cpu_ns();
    busy_percent = percent_of(now.busy_ns - last.busy_ns, now.ms - last.ms);
    last = now;
    if (now.ms >= judged.ms + LOOP_WINDOW_MS) {
        judge_loop(&judged, &now);
        judged = now;
    }
    return busy_percent;
}

static bool has_lasted(const struct sign *s, uint64_t now_ms)
{
    return s->lasting_ms != 0 && now_ms < s->lasting_ms + REPORTED_MS;
}

/* Returns whether the sign counts now. */
static bool note_sign(struct sign *s, bool is_shown, uint64_t now_ms)
{
    if (is_shown)
        s->short_ms = now_ms;
    else
        s->spare_ms = now_ms;
    if (now_ms >= s->spare_ms + LASTING_MS)
        s->lasting_ms = now_ms;
    return has_lasted(s, now_ms) || (s->short_ms != 0 && now_ms < s->short_ms + AFTERMATH_MS);
}

static void judge_window(uint64_t used_ns, uint64_t now_ms)
{
    uint64_t allowed_ns = (now_ms - meter.began_ms) * meter.millicpus * (NS_PER_MS / 1000);
    bool is_at_limit = note_sign(&meter.at_limit, used_ns >= allowed_ns / 100 * SHORT_PERCENT, now_ms);
    bool is_waiting = note_sign(&meter.waiting, now_ms < waiting_until_ms, now_ms);
    bool is_starving = note_sign(&meter.starving, now_ms < starving_until_ms, now_ms);
    bool is_lasting = has_lasted(&meter.at_limit, now_ms) || has_lasted(&meter.waiting, now_ms);

    if (is_lasting && !is_reported)
        log_warning("this process is short of CPU time, so it waits longer for other nodes");
    reported_millicpus = has_lasted(&meter.at_limit, now_ms) ? meter.millicpus : 0;
    is_reported = is_lasting;
    is_acute = is_at_limit || is_starving;
    grace_ms = is_at_limit || is_waiting ? CPU_SHORTAGE_GRACE_MS : 0;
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
        meter.at_limit.spare_ms = meter.waiting.spare_ms = meter.starving.spare_ms = now_ms;
    else
        judge_window(cpu_ns > meter.cpu_ns ? cpu_ns - meter.cpu_ns : 0, now_ms);
    meter.began_ms = now_ms;
    meter.cpu_ns = cpu_ns;
}

uint32_t cpu_shortage_grace_ms(void)
{
    return grace_ms;
}

bool cpu_shortage_is_acute(void)
{
    return is_acute;
}

bool cpu_shortage_has_lasted(uint32_t *millicpus)
{
    *millicpus = reported_millicpus;
    return is_reported;
}
