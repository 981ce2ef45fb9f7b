/* The probe of a disk, the counters of its real I/O, and the thread that evaluates both. */
#include "net/sys/disk_monitor.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/disk_speed.h"
#include "net/sys/disk_writeback.h"
#include "net/sys/latency_probe.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/thread.h"

#define PROBE_BYTES 4096u
/* A disk is idle when it has had no write and no flush for this many probes.  From then on only one in as many probes flushes. */
#define IDLE_PROBES 15u
/* The latencies are measured after each of the first probes.  Later they are at most once a minute, if the disk is in use. */
#define FIRST_MEASUREMENTS     3u
#define PROBES_PER_MEASUREMENT 30u
/* The longest intervals, in multiples of that.  Flushes change with a controller's battery, and their test is the cheaper one. */
#define FLUSH_INTERVAL_MAX 8u
#define READ_INTERVAL_MAX 64u

struct monitor_thread {
    pthread_t id;
    bool started, stop;
};

struct disk_monitor {
    struct disk_monitor_options o;

    struct {
        _Atomic uint64_t begun, ended;
        _Atomic uint32_t errors;
    } io[DISK_IO_KINDS];
    /* A call counts in the phase in which it began.  The next phase begins when all calls of the previous one have returned, so a
     * phase that lasts shows a call that does not return. */
    _Atomic uint64_t phase;
    _Atomic uint32_t in_phase[2];

    pthread_mutex_t lock; /* protects all below; never held during a file call */
    pthread_cond_t wake;
    struct monitor_thread prober, judge;
    struct disk_sample sample; /* the prober keeps `probe` up to date */
    struct disk_health health;
    struct disk_speed_history history;
    /* Every request reads these two without the lock, so they are kept away from the cache lines of the counters. */
    _Atomic enum disk_state state;
    atomic_bool hangs;
    atomic_int create_error;
    _Atomic enum disk_latency read_latency, flush_latency;
};

static atomic_uint hanging_disks;

/* ---- real I/O ---- */

struct disk_call disk_call_begin(struct disk_monitor *m, enum disk_io io)
{
    if (m == NULL)
        return (struct disk_call){.monitor = NULL};
    unsigned phase = atomic_load_explicit(&m->phase, memory_order_relaxed) % 2;

    atomic_fetch_add_explicit(&m->io[io].begun, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&m->in_phase[phase], 1, memory_order_relaxed);
    return (struct disk_call){m, io, phase};
}

int disk_call_end(struct disk_call call, int rc)
{
    struct disk_monitor *m = call.monitor;

    if (m == NULL)
        return rc;
    if (rc == DFS_EIO)
        atomic_fetch_add_explicit(&m->io[call.io].errors, 1, memory_order_relaxed);
    else if (rc == 0)
        atomic_store_explicit(&m->io[call.io].errors, 0, memory_order_relaxed);
    atomic_fetch_sub_explicit(&m->in_phase[call.phase], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&m->io[call.io].ended, 1, memory_order_relaxed);
    return rc;
}

/* False: the thread must exit. */
static bool sleep_locked(struct disk_monitor *m, const struct monitor_thread *t, uint32_t ms)
{
    struct timespec deadline = thread_deadline(ms);

    while (!t->stop && thread_wait(&m->wake, &m->lock, &deadline) != DFS_ETIMEOUT)
        ;
    return !t->stop;
}

/* ---- the probe ---- */

struct measurement {
    struct latency_verdict verdict;
    uint64_t healthy_probes, real_calls; /* as of its last test */
};

struct probe {
    struct disk_monitor *monitor;
    struct stat dir; /* as the first probe found it */
    int fd;
    uint64_t calls;
    enum disk_io io, failed;
    int error;         /* errno of the last failure of this probe, or 0 */
    bool inconclusive; /* the process lacked descriptors or memory for it */
    uint64_t real_writes; /* and flushes, as of the last probe */
    uint64_t idle_probes; /* since that number has changed, or the disk has given cause for doubt */
    struct measurement reads, flushes;
    uint64_t healthy_probes;
};

static void probe_next_call(struct probe *p, enum disk_io io)
{
    struct disk_monitor *m = p->monitor;

    pthread_mutex_lock(&m->lock);
    m->sample.probe.call = ++p->calls;
    m->sample.probe.io = p->io = io;
    pthread_mutex_unlock(&m->lock);
}

/* Records a failure that the disk caused, and returns whether the call succeeded.  The kernel remounts a file system read-only
 * after errors; network and user-space file systems have their own codes for a lost server. */
static bool probe_check(struct probe *p, int rc)
{
    if (rc == DFS_EIO || rc == DFS_ESTALE || rc == DFS_ECLOSED || rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE ||
        rc == DFS_EREADONLY) {
        p->error = errno;
        p->failed = p->io;
    }
    p->inconclusive |= rc == DFS_ENOFILES || rc == DFS_ENOMEM;
    return rc == 0;
}

/* Also false if the directory is missing or was replaced, as after an unmount.  The monitor's owner reports that. */
static bool probe_directory(struct probe *p)
{
    const char *dir = p->monitor->o.dir;
    struct disk_space space;
    struct stat st;

    probe_next_call(p, DISK_IO_METADATA);
    if (!probe_check(p, disk_stat(dir, &st)))
        return false;
    if (p->dir.st_mode == 0)
        p->dir = st;
    if (st.st_dev != p->dir.st_dev || st.st_ino != p->dir.st_ino)
        return false;
    probe_next_call(p, DISK_IO_METADATA);
    (void)probe_check(p, disk_space(dir, &space));
    return true;
}

static void write_block(struct probe *p)
{
    uint64_t block[PROBE_BYTES / sizeof(uint64_t)] = {rand_u64()}; /* ZFS skips a write that changes nothing */

    probe_next_call(p, DISK_IO_WRITE);
    (void)probe_check(p, disk_write(p->fd, block, sizeof block, 0));
}

/* Counts a probe, and returns whether it may do without a flush. */
static bool skips_flush(struct probe *p)
{
    struct disk_monitor *m = p->monitor;
    uint64_t real_writes = m->io[DISK_IO_WRITE].begun + m->io[DISK_IO_FLUSH].begun;

    pthread_mutex_lock(&m->lock);
    bool is_in_doubt = m->state != DISK_HEALTHY || m->history.speed != DISK_FAST || m->sample.probe.errors > 0;

    pthread_mutex_unlock(&m->lock);
    if (is_in_doubt || real_writes != p->real_writes || !disk_supports_writeback(p->fd))
        p->idle_probes = 0;
    p->real_writes = real_writes;
    p->idle_probes++;
    return p->idle_probes > IDLE_PROBES && p->idle_probes % IDLE_PROBES != 0;
}

/* The block reaches the device, which shows its errors and hangs, but the device need not empty its cache. */
static void write_block_back(struct probe *p)
{
    write_block(p);
    probe_next_call(p, DISK_IO_WRITE);
    (void)probe_check(p, disk_writeback_wait(p->fd, 0, PROBE_BYTES));
}

static void flush_block(struct probe *p)
{
    struct disk_monitor *m = p->monitor;

    write_block(p);
    probe_next_call(p, DISK_IO_FLUSH);
    uint64_t began_ms = clock_mono_ms();

    (void)probe_check(p, disk_datasync(p->fd));
    pthread_mutex_lock(&m->lock);
    disk_speed_note_flush(&m->history, clock_mono_ms() - began_ms);
    pthread_mutex_unlock(&m->lock);
}

/* The file stays open, and its block is overwritten: that needs no free space, and no commit of the file system's journal. */
static void probe_file(struct probe *p)
{
    char block[PROBE_BYTES];

    probe_next_call(p, DISK_IO_METADATA);
    if (p->fd == -1 && !probe_check(p, disk_open_unnamed(p->monitor->o.dir, &p->fd)))
        return;
    if (skips_flush(p))
        write_block_back(p);
    else
        flush_block(p);
    probe_next_call(p, DISK_IO_READ);
    disk_drop_cache(p->fd, 0, sizeof block);
    (void)probe_check(p, disk_read(p->fd, block, sizeof block, 0, NULL));
}

/* Returns the errno that prevents a new file from allocating its first block, unless the disk is at fault.  Nothing is flushed. */
static int probe_creation(struct probe *p)
{
    static const char block[PROBE_BYTES];
    int fd = -1, rc, error;

    probe_next_call(p, DISK_IO_METADATA);
    rc = disk_open_unnamed(p->monitor->o.dir, &fd);
    if (rc == 0) {
        probe_next_call(p, DISK_IO_WRITE);
        rc = disk_write(fd, block, sizeof block, 0);
    }
    error = rc != 0 ? errno : 0;
    disk_close(&fd);
    if (error == EACCES || error == EPERM || error == ENOSPC || error == EDQUOT || error == EMFILE || error == ENFILE)
        return error;
    return 0;
}

/* A test ends once a call has waited throughout a tick, because a series of such calls would make a busy disk count as slow. */
static bool on_measuring_call(void *arg, enum disk_io io)
{
    struct probe *p = arg;
    struct disk_monitor *m = p->monitor;

    probe_next_call(p, io);
    pthread_mutex_lock(&m->lock);
    bool goes_on = !m->prober.stop && m->state == DISK_HEALTHY && m->health.probe_age_ms == 0;

    pthread_mutex_unlock(&m->lock);
    return goes_on;
}

static void measure_reads(struct probe *p, const struct latency_probe *test)
{
    struct disk_monitor *m = p->monitor;
    enum latency_result result = latency_probe_stored_reads(test);
    bool is_settled = p->healthy_probes > FIRST_MEASUREMENTS && p->reads.verdict.latency != DISK_LATENCY_UNKNOWN;

    /* New blocks may come from the device's cache, so they must not overrule what stored data has shown. */
    if (result == LATENCY_NONE && !is_settled && !m->o.read_only)
        result = latency_probe_scratch_reads(test);
    latency_verdict_add(&p->reads.verdict, result);
    m->read_latency = p->reads.verdict.latency;
}

static void measure_flushes(struct probe *p, const struct latency_probe *test)
{
    struct disk_monitor *m = p->monitor;
    uint64_t ended_before = m->io[DISK_IO_WRITE].ended + m->io[DISK_IO_FLUSH].ended;
    enum latency_result result = latency_probe_flushes(test, p->fd);
    uint64_t begun = m->io[DISK_IO_WRITE].begun + m->io[DISK_IO_FLUSH].begun;

    if (result == LATENCY_SLOW && begun != ended_before)
        result = LATENCY_BUSY;
    latency_verdict_add(&p->flushes.verdict, result);
    m->flush_latency = p->flushes.verdict.latency;
}

/* Returns whether a test is due, and records it unless it only repeats a contradicting one. */
static bool begin_test_if_due(const struct probe *p, struct measurement *last, uint32_t interval_max)
{
    const struct disk_monitor *m = p->monitor;
    uint64_t real_calls = m->io[DISK_IO_READ].begun + m->io[DISK_IO_WRITE].begun + m->io[DISK_IO_FLUSH].begun;
    uint64_t passed = p->healthy_probes / PROBES_PER_MEASUREMENT - last->healthy_probes / PROBES_PER_MEASUREMENT;
    bool has_waited = passed >= latency_verdict_interval(&last->verdict, interval_max);
    bool is_routine = p->healthy_probes % PROBES_PER_MEASUREMENT == 0 && has_waited && real_calls != last->real_calls;

    if (!is_routine && p->healthy_probes > FIRST_MEASUREMENTS)
        return last->verdict.is_contradicted;
    last->healthy_probes = p->healthy_probes;
    last->real_calls = real_calls;
    return true;
}

/* Follows each probe that has passed, and measures what is due. */
static void measure_latencies(struct probe *p)
{
    struct disk_monitor *m = p->monitor;
    struct latency_probe test = {.dir = m->o.dir, .on_call = on_measuring_call, .arg = p};

    p->healthy_probes++;
    if (m->o.given.flushes == DISK_LATENCY_UNKNOWN && p->fd != -1 && begin_test_if_due(p, &p->flushes, FLUSH_INTERVAL_MAX))
        measure_flushes(p, &test);
    if (m->o.given.reads == DISK_LATENCY_UNKNOWN && begin_test_if_due(p, &p->reads, READ_INTERVAL_MAX))
        measure_reads(p, &test);
}

static void probe_once(struct probe *p)
{
    struct disk_monitor *m = p->monitor;

    p->error = 0;
    p->inconclusive = false;
    bool found = probe_directory(p);

    if (found && !m->o.read_only)
        probe_file(p);
    m->create_error = found && !m->o.read_only && p->error == 0 ? probe_creation(p) : 0;
    if (m->o.measures_latencies && found && p->error == 0 && m->state == DISK_HEALTHY)
        measure_latencies(p);
    if (!found || p->error != 0) /* the next probe uses another block, so that one bad sector does not fail the disk */
        disk_close(&p->fd);
    pthread_mutex_lock(&m->lock);
    m->sample.probe.call = 0;
    if (p->error != 0) {
        m->sample.probe.errors++;
        m->sample.probe.error = p->error;
        m->sample.probe.failed = p->failed;
    } else if (found && !p->inconclusive) {
        m->sample.probe.errors = 0;
        m->sample.probe.passed++;
    }
    pthread_mutex_unlock(&m->lock);
}

static void *prober_main(void *arg)
{
    struct disk_monitor *m = arg;
    struct probe p = {.monitor = m, .fd = -1};

    pthread_setname_np(pthread_self(), "disk-probe");
    for (bool more = true; more;) {
        probe_once(&p);
        pthread_mutex_lock(&m->lock);
        more = sleep_locked(m, &m->prober, p.error != 0 || m->state != DISK_HEALTHY ? DISK_TICK_MS : DISK_PROBE_EVERY_MS);
        pthread_mutex_unlock(&m->lock);
    }
    probe_next_call(&p, DISK_IO_METADATA);
    disk_close(&p.fd);
    return NULL;
}

/* ---- the verdict ---- */

const char *disk_status_text(const struct disk_status *s, char out[DISK_STATUS_TEXT_MAX])
{
    if (s->error == 0)
        snprintf(out, DISK_STATUS_TEXT_MAX, "%s are hanging", disk_io_name(s->io));
    else
        snprintf(out, DISK_STATUS_TEXT_MAX, "%s fail with %s", disk_io_name(s->io), strerror(s->error));
    return out;
}

static void sample_locked(struct disk_monitor *m)
{
    uint64_t phase = m->phase;

    for (enum disk_io io = 0; io < DISK_IO_KINDS; io++) {
        m->sample.io[io].begun = m->io[io].begun;
        m->sample.io[io].ended = m->io[io].ended;
        m->sample.io[io].errors = m->io[io].errors;
    }
    m->sample.oldest = m->in_phase[(phase + 1) % 2] > 0 ? phase : 0;
    if (m->sample.oldest == 0)
        m->phase = phase + 1;
}

static void set_hangs(struct disk_monitor *m, bool hangs)
{
    if (atomic_exchange(&m->hangs, hangs) != hangs)
        atomic_fetch_add(&hanging_disks, hangs ? 1u : -1u);
}

static void publish_and_unlock(struct disk_monitor *m)
{
    struct disk_status s = m->health.status;
    bool changed = atomic_exchange(&m->state, s.state) != s.state;
    char text[DISK_STATUS_TEXT_MAX];

    set_hangs(m, s.hangs);
    pthread_mutex_unlock(&m->lock);
    if (!changed)
        return;
    if (m->o.on_change != NULL)
        m->o.on_change(m->o.arg);
    if (s.state == DISK_HEALTHY)
        log_info("the disk of '%s' is back in service", m->o.dir);
    else
        log_error("the disk of '%s' has %s: %s", m->o.dir, disk_state_name(s.state), disk_status_text(&s, text));
}

static void *monitor_main(void *arg)
{
    struct disk_monitor *m = arg;

    pthread_setname_np(pthread_self(), "disk-monitor");
    pthread_mutex_lock(&m->lock);
    while (sleep_locked(m, &m->judge, DISK_TICK_MS)) {
        sample_locked(m);
        disk_health_tick(&m->health, &m->sample);
        disk_speed_tick(&m->history, &m->health);
        publish_and_unlock(m);
        pthread_mutex_lock(&m->lock);
    }
    pthread_mutex_unlock(&m->lock);
    return NULL;
}

struct disk_status disk_monitor_status(struct disk_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    struct disk_status s = m->health.status;

    pthread_mutex_unlock(&m->lock);
    s.create_error = m->create_error;
    return s;
}

enum disk_speed disk_monitor_speed(struct disk_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    enum disk_speed speed = m->history.speed;

    pthread_mutex_unlock(&m->lock);
    return speed;
}

bool disk_monitor_has_old_call(struct disk_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    bool has_old_call = m->health.oldest_age_ms > 0;

    pthread_mutex_unlock(&m->lock);
    return has_old_call;
}

struct disk_latencies disk_monitor_latencies(const struct disk_monitor *m)
{
    return (struct disk_latencies){.reads = m->read_latency, .flushes = m->flush_latency};
}

enum disk_state disk_monitor_state(const struct disk_monitor *m)
{
    return atomic_load_explicit(&m->state, memory_order_relaxed);
}

bool disk_monitor_hangs(const struct disk_monitor *m)
{
    return atomic_load_explicit(&m->hangs, memory_order_relaxed);
}

bool disk_monitor_any_hangs(void)
{
    return atomic_load(&hanging_disks) > 0;
}

void disk_monitor_clear(struct disk_monitor *m)
{
    pthread_mutex_lock(&m->lock);
    disk_health_clear(&m->health);
    publish_and_unlock(m);
}

/* ---- life ---- */

int disk_monitor_new(const struct disk_monitor_options *o, struct disk_monitor **out)
{
    struct disk_monitor *m = calloc(1, sizeof *m);

    if (m == NULL)
        return DFS_ENOMEM;
    m->o = *o;
    m->phase = 1;
    m->read_latency = o->given.reads;
    m->flush_latency = o->given.flushes;
    pthread_mutex_init(&m->lock, NULL);
    pthread_cond_init(&m->wake, NULL);
    *out = m;
    return 0;
}

int disk_monitor_start(struct disk_monitor *m)
{
    m->judge.started = thread_start(&m->judge.id, monitor_main, m) == 0;
    m->prober.started = m->judge.started && thread_start(&m->prober.id, prober_main, m) == 0;
    return m->prober.started ? 0 : DFS_ENOTHREAD;
}

static void end_thread(struct disk_monitor *m, struct monitor_thread *t)
{
    pthread_mutex_lock(&m->lock);
    t->stop = true;
    pthread_cond_broadcast(&m->wake);
    pthread_mutex_unlock(&m->lock);
    if (t->started)
        pthread_join(t->id, NULL);
    t->started = false;
}

void disk_monitor_stop(struct disk_monitor *m)
{
    end_thread(m, &m->prober); /* first, so that a probe that hangs is still noticed */
    end_thread(m, &m->judge);
    set_hangs(m, false);
}

void disk_monitor_free(struct disk_monitor *m)
{
    if (m == NULL)
        return;
    disk_monitor_stop(m);
    pthread_cond_destroy(&m->wake);
    pthread_mutex_destroy(&m->lock);
    free(m);
}
