/* The flusher and the gate.
 *
 * The mutex guards numbers and lists only; the one thread that waits for the disk does so without it, on a file marked busy.
 *
 * What the flusher does next, always for the dirty file that it served least recently:
 *   start   a whole step (or, when old or pressed, anything) is not on its way yet: sync_file_range(WRITE), 1 to 2 MB
 *   wait    pressed, or the file's bytes are old: wait for its oldest step, at most 2 MB
 *   sync    the same in `paced` mode: fdatasync, for only that makes the bytes count as clean there
 *           in any mode, also once half a window has been written back since the last fdatasync of any file
 * Pressed means that half of the window is dirty, or that somebody waits: at the gate, or the writer.  So the disk always has work
 * before the window is full, and a writer that is slower than the disk never meets the gate.
 *
 * At the gate: dirty + admitted bytes of all lanes <= window, and those of a lane <= its share. */
#include "volume/engine/cache/writeback.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/disk_monitor.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "net/sys/roll_call.h"
#include "net/sys/thread.h"

#define STEP_MIN (1u << 20)
#define STEP_MAX (2u << 20)
/* With somebody at the gate even a little dirt is not left to grow old. */
#define PRESSED_AGE_MS 20u
#define SLOW_FLUSH_NS 1000000000ull

enum sleep { AWAKE, TIMED, FOR_EVER };
enum action { START, WAIT, SYNC };

struct waiter_queue {
    struct writeback_waiter *head, *tail;
};

struct writeback {
    pthread_mutex_t lock;
    pthread_cond_t let_go; /* a file is no longer busy */
    struct writeback_options options;
    uint64_t window, dirty;
    uint64_t unsynced; /* bytes written back since an fdatasync last began; the device may still hold them in its cache */

    struct writeback_file *head, *tail;
    uint64_t activity; /* rises with each report of the writer */

    uint64_t admitted[WRITEBACK_LANES];
    uint64_t served[WRITEBACK_LANES]; /* bytes let in from the queue: the lane that had least is next */
    uint64_t turn;                    /* that of the lane let in last, before it was */
    struct waiter_queue queue[WRITEBACK_LANES];
    uint64_t waiting, paced_ns;

    void (*on_cleaner)(void *arg);
    void *on_cleaner_arg;
    bool writer_waits;
    uint64_t writer_since_ns;

    pthread_t thread;
    struct roll_member roll; /* a flush may take any time, so only a wake-up is a call */
    int wake_fd;
    enum sleep sleep;
    bool stop;

    uint32_t flushing; /* calls under way */
    uint64_t moved_ns; /* when one last ended, or the first of them began */
    _Atomic uint64_t flushed_ms;
    uint64_t flush_errors;
    struct metric_histogram flush_seconds;
};

/* A flush of one file that is under way; on the stack of its caller. */
struct writeback_use {
    struct writeback_use *next;
    uint64_t number; /* they are counted as they begin */
    uint64_t began_ns;
};

/* Returns the time. */
static uint64_t flush_begins_locked(struct writeback *wb)
{
    uint64_t now_ns = clock_mono_ns();
    if (wb->flushing++ == 0)
        wb->moved_ns = now_ns;
    return now_ns;
}

static void flush_ends_locked(struct writeback *wb)
{
    if (--wb->flushing > 0)
        wb->moved_ns = clock_mono_ns();
}

static void note_flushed(struct writeback *wb, uint64_t began_ns)
{
    uint64_t now_ns = clock_mono_ns();
    metric_observe_ns(&wb->flush_seconds, now_ns - began_ns);
    wb->flushed_ms = now_ns / NS_PER_MS;
}

uint64_t writeback_flushed_ms(const struct writeback *wb)
{
    return wb->flushed_ms;
}

static void begin_use_locked(struct writeback_file *f, struct writeback_use *u)
{
    *u = (struct writeback_use){.next = f->uses, .number = ++f->uses_begun, .began_ns = flush_begins_locked(f->wb)};
    f->uses = u;
}

static void end_use_locked(struct writeback *wb, struct writeback_file *f, const struct writeback_use *u)
{
    struct writeback_use **at = &f->uses;
    while (*at != u)
        at = &(*at)->next;
    *at = u->next;
    flush_ends_locked(wb);
    pthread_cond_broadcast(&wb->let_go);
}

static bool in_use_since_locked(const struct writeback_file *f, uint64_t number)
{
    const struct writeback_use *u = f->uses;
    while (u != NULL && u->number > number)
        u = u->next; /* the latest stand in front */
    return u != NULL;
}

/* ---- waking the flusher ---- */

static void wake_locked(struct writeback *wb)
{
    if (wb->sleep == AWAKE)
        return;
    wb->sleep = AWAKE;
    roll_member_call(&wb->roll);
    uint64_t one = 1;
    ssize_t n = write(wb->wake_fd, &one, sizeof one);
    (void)n; /* cannot fail: nobody counts up to 2^64 */
}

/* ---- the gate ---- */

static uint64_t share_of(const struct writeback *wb, enum writeback_lane lane)
{
    return lane == WRITEBACK_BULK || lane == WRITEBACK_PRIVILEGED_BULK ? wb->window / 2 : wb->window / 4;
}

/* Only bytes of the same lane stand in the way: the others must not wait behind this one. */
static bool own_share_full(const struct writeback *wb, enum writeback_lane lane, uint64_t n)
{
    return wb->admitted[lane] + n > share_of(wb, lane);
}

static uint64_t admitted_bytes(const struct writeback *wb)
{
    uint64_t sum = 0;
    for (unsigned lane = 0; lane < WRITEBACK_LANES; lane++)
        sum += wb->admitted[lane];
    return sum;
}

static bool fits(const struct writeback *wb, enum writeback_lane lane, uint64_t n)
{
    return !own_share_full(wb, lane, n) && wb->dirty + admitted_bytes(wb) + n <= wb->window;
}

/* Behind all that wait; but a body of which a part is here, before those that have not begun. */
static void queue_insert(struct waiter_queue *q, struct writeback_waiter *w)
{
    struct writeback_waiter *next = w->begun ? q->head : NULL;
    while (next != NULL && next->begun)
        next = next->next;
    w->next = next;
    w->prev = next != NULL ? next->prev : q->tail;
    *(w->prev != NULL ? &w->prev->next : &q->head) = w;
    *(next != NULL ? &next->prev : &q->tail) = w;
}

static void queue_remove(struct waiter_queue *q, struct writeback_waiter *w)
{
    *(w->prev != NULL ? &w->prev->next : &q->head) = w->next;
    *(w->next != NULL ? &w->next->prev : &q->tail) = w->prev;
    w->next = w->prev = NULL;
}

/* The lane whose turn it is: of those whose head does not wait for bytes of its own lane, the one that was let in least.
 * WRITEBACK_LANES: there is none. */
static enum writeback_lane next_lane_locked(const struct writeback *wb)
{
    enum writeback_lane next = WRITEBACK_LANES;
    for (unsigned lane = 0; lane < WRITEBACK_LANES; lane++) {
        const struct writeback_waiter *w = wb->queue[lane].head;
        if (w != NULL && !own_share_full(wb, lane, w->bytes) &&
            (next == WRITEBACK_LANES || wb->served[lane] < wb->served[next]))
            next = lane;
    }
    return next;
}

/* Lets in who fits, in order. */
static void open_gate_locked(struct writeback *wb)
{
    enum writeback_lane lane;
    while ((lane = next_lane_locked(wb)) != WRITEBACK_LANES) {
        struct writeback_waiter *w = wb->queue[lane].head;
        if (!fits(wb, lane, w->bytes))
            return;
        wb->turn = wb->served[lane];
        wb->served[lane] += w->bytes;
        queue_remove(&wb->queue[lane], w);
        wb->waiting--;
        wb->admitted[lane] += w->bytes;
        wb->paced_ns += clock_mono_ns() - w->since_ns;
        w->queued = false;
        w->posted = true;
        loop_post(w->loop, &w->msg); /* w may be gone from here on */
    }
}

/* A lane that nobody waited in has neither saved up turns nor spent those to come. */
static void join_turns_locked(struct writeback *wb, enum writeback_lane lane)
{
    if (wb->queue[lane].head == NULL)
        wb->served[lane] = wb->turn;
}

bool writeback_admit(struct writeback *wb, struct writeback_waiter *w, uint64_t n)
{
    CHECK(n > 0 && n <= wb->window / 4 && w->loop != NULL && w->msg.run != NULL);
    pthread_mutex_lock(&wb->lock);
    CHECK(!w->queued);
    w->posted = false;
    /* Nobody may be in front whom room would help. */
    bool in = wb->queue[w->lane].head == NULL && next_lane_locked(wb) == WRITEBACK_LANES && fits(wb, w->lane, n);
    if (in) {
        wb->admitted[w->lane] += n;
    } else {
        w->bytes = n;
        w->since_ns = clock_mono_ns();
        w->queued = true;
        wb->waiting++;
        join_turns_locked(wb, w->lane);
        queue_insert(&wb->queue[w->lane], w);
        open_gate_locked(wb);
        wake_locked(wb);
    }
    pthread_mutex_unlock(&wb->lock);
    return in;
}

bool writeback_cancel(struct writeback *wb, struct writeback_waiter *w)
{
    pthread_mutex_lock(&wb->lock);
    bool waits = w->queued;
    if (waits) {
        queue_remove(&wb->queue[w->lane], w);
        w->queued = false;
        wb->waiting--;
        wb->paced_ns += clock_mono_ns() - w->since_ns;
        open_gate_locked(wb);
    }
    pthread_mutex_unlock(&wb->lock);
    return waits;
}

void writeback_return(struct writeback *wb, uint64_t n, enum writeback_lane lane)
{
    pthread_mutex_lock(&wb->lock);
    CHECK(wb->admitted[lane] >= n);
    wb->admitted[lane] -= n;
    open_gate_locked(wb);
    pthread_mutex_unlock(&wb->lock);
}

/* ---- the writer ---- */

void writeback_set_writer(struct writeback *wb, void (*on_cleaner)(void *arg), void *arg)
{
    pthread_mutex_lock(&wb->lock);
    wb->on_cleaner = on_cleaner;
    wb->on_cleaner_arg = arg;
    pthread_mutex_unlock(&wb->lock);
}

bool writeback_may_write(struct writeback *wb, uint64_t n, uint64_t in_flight, bool all)
{
    pthread_mutex_lock(&wb->lock);
    uint64_t most = all ? wb->window : wb->window / 4 * 3;
    bool may = wb->dirty + in_flight == 0 || wb->dirty + in_flight + n <= most;
    if (!may && !wb->writer_waits) {
        wb->writer_waits = true;
        wb->writer_since_ns = clock_mono_ns();
        wake_locked(wb);
    }
    pthread_mutex_unlock(&wb->lock);
    return may;
}

/* Some bytes are dirty no more: for those at the gate, and for the writer. */
static void cleaner_locked(struct writeback *wb)
{
    open_gate_locked(wb);
    if (!wb->writer_waits)
        return;
    wb->writer_waits = false;
    wb->paced_ns += clock_mono_ns() - wb->writer_since_ns;
    wb->on_cleaner(wb->on_cleaner_arg);
}

/* ---- files ---- */

static void list_append(struct writeback *wb, struct writeback_file *f)
{
    f->next = NULL;
    f->prev = wb->tail;
    *(wb->tail != NULL ? &wb->tail->next : &wb->head) = f;
    wb->tail = f;
    f->listed = true;
}

static void list_remove(struct writeback *wb, struct writeback_file *f)
{
    if (!f->listed)
        return;
    *(f->prev != NULL ? &f->prev->next : &wb->head) = f->next;
    *(f->next != NULL ? &f->next->prev : &wb->tail) = f->prev;
    f->next = f->prev = NULL;
    f->listed = false;
}

/* The one place that changes a file's positions: keeps them in order, the sum of dirty bytes, the list and the ages. */
static void set_positions_locked(struct writeback_file *f, uint64_t waited, uint64_t started, uint64_t written)
{
    struct writeback *wb = f->wb;
    uint64_t now_ns = clock_mono_ns();
    wb->dirty -= f->written_pos - f->waited_pos;
    f->written_pos = written;
    f->waited_pos = waited < written ? waited : written;
    f->started_pos = started < f->waited_pos ? f->waited_pos : started < written ? started : written;
    wb->dirty += f->written_pos - f->waited_pos;

    if (f->waited_pos == f->written_pos) {
        f->datasync = false;
        list_remove(wb, f);
    } else if (!f->listed) {
        f->dirty_since_ns = f->mark_ns = now_ns;
        f->mark_pos = f->written_pos;
        list_append(wb, f);
    } else if (f->waited_pos >= f->mark_pos) {
        f->dirty_since_ns = f->mark_ns;
        f->mark_pos = f->written_pos;
        f->mark_ns = now_ns;
    }
}

/* From here on the file's bytes are not counted as dirty. */
static void fail_locked(struct writeback_file *f, int rc)
{
    f->wb->flush_errors++;
    f->failed = rc;
    set_positions_locked(f, f->written_pos, f->written_pos, f->written_pos);
}

void writeback_attach(struct writeback *wb, struct writeback_file *f, int fd, uint64_t pos)
{
    void (*on_error)(struct writeback_file *file, int rc) = f->on_error;
    memset(f, 0, sizeof *f);
    f->on_error = on_error;
    f->fd = fd;
    f->wb = wb;
    f->started_pos = f->waited_pos = f->written_pos = pos;
}

void writeback_detach(struct writeback_file *f)
{
    struct writeback *wb = f->wb;
    if (wb == NULL)
        return;
    CHECK(!pthread_equal(pthread_self(), wb->thread));
    pthread_mutex_lock(&wb->lock);
    f->awaited = true;
    while (f->uses != NULL)
        pthread_cond_wait(&wb->let_go, &wb->lock);
    f->awaited = false;
    set_positions_locked(f, f->written_pos, f->written_pos, f->written_pos);
    f->wb = NULL;
    cleaner_locked(wb);
    pthread_mutex_unlock(&wb->lock);
}

void writeback_wrote(struct writeback_file *f, uint64_t pos, bool datasync)
{
    struct writeback *wb = f->wb;
    pthread_mutex_lock(&wb->lock);
    /* What is being flushed is cut away: its end must not count for the bytes that come in its place. */
    f->awaited = pos < f->written_pos;
    while (pos < f->written_pos && f->busy)
        pthread_cond_wait(&wb->let_go, &wb->lock);
    f->awaited = false;
    uint64_t before = wb->dirty;
    wb->activity++;
    if (f->failed != 0)
        set_positions_locked(f, pos, pos, pos);
    else
        set_positions_locked(f, f->waited_pos, f->started_pos, pos);
    f->datasync |= datasync && f->waited_pos < pos;
    if (wb->dirty < before)
        cleaner_locked(wb);
    if (wb->sleep == FOR_EVER || f->written_pos - f->started_pos >= STEP_MIN || wb->dirty >= wb->window / 2)
        wake_locked(wb);
    pthread_mutex_unlock(&wb->lock);
}

static bool begin_sync(struct writeback *wb, struct writeback_file *f, struct writeback_use *u)
{
    if (wb == NULL)
        return false;
    pthread_mutex_lock(&wb->lock);
    bool attached = f->wb == wb;
    if (attached) {
        begin_use_locked(f, u);
        wb->unsynced = 0;
    }
    pthread_mutex_unlock(&wb->lock);
    return attached;
}

/* What all flushes of this file that were under way together make of it: one error counts for all.  A flush that begins from here
 * on cannot have been told of an error before ours, and while a file is written to there is always another one: those are not
 * waited for. */
static int end_sync(struct writeback *wb, struct writeback_file *f, const struct writeback_use *u, int rc)
{
    pthread_mutex_lock(&wb->lock);
    uint64_t begun = f->uses_begun;
    if (rc != 0 && f->failed == 0)
        fail_locked(f, rc);
    end_use_locked(wb, f, u);
    while (in_use_since_locked(f, begun) && f->failed == 0)
        pthread_cond_wait(&wb->let_go, &wb->lock);
    rc = f->failed;
    cleaner_locked(wb);
    pthread_mutex_unlock(&wb->lock);
    return rc;
}

int writeback_datasync(struct writeback *wb, struct writeback_file *f, int fd)
{
    struct writeback_use use;
    if (!begin_sync(wb, f, &use))
        return disk_datasync(fd);
    struct disk_call call = disk_call_begin(wb->options.monitor, DISK_IO_FLUSH);
    int rc = disk_call_end(call, disk_datasync(fd));
    note_flushed(wb, use.began_ns);
    return end_sync(wb, f, &use, rc);
}

void writeback_synced(struct writeback_file *f, uint64_t pos)
{
    struct writeback *wb = f->wb;
    pthread_mutex_lock(&wb->lock);
    set_positions_locked(f, max_u64(f->waited_pos, pos), f->started_pos, f->written_pos);
    cleaner_locked(wb);
    pthread_mutex_unlock(&wb->lock);
}

uint64_t writeback_direct_begins(struct writeback *wb)
{
    pthread_mutex_lock(&wb->lock);
    uint64_t now_ns = flush_begins_locked(wb);
    pthread_mutex_unlock(&wb->lock);
    return now_ns;
}

void writeback_direct_ends(struct writeback *wb, uint64_t began_ns)
{
    pthread_mutex_lock(&wb->lock);
    flush_ends_locked(wb);
    note_flushed(wb, began_ns);
    pthread_mutex_unlock(&wb->lock);
}

/* ---- the flusher ---- */

struct task {
    struct writeback_file *file;
    enum action action;
    uint64_t from, to;
};

static uint64_t age_limit_ns(const struct writeback *wb)
{
    uint64_t ms = wb->options.max_age_ms;
    if ((wb->waiting > 0 || wb->writer_waits) && ms > PRESSED_AGE_MS)
        ms = PRESSED_AGE_MS;
    return ms * NS_PER_MS;
}

static bool old_enough(const struct writeback *wb, const struct writeback_file *f, uint64_t now_ns)
{
    return now_ns - f->dirty_since_ns >= age_limit_ns(wb);
}

static bool pressed(const struct writeback *wb)
{
    return wb->dirty >= wb->window / 2 || wb->writer_waits || (wb->waiting > 0 && wb->dirty >= wb->window / 8);
}

/* Whole pages while there is more to come, for a page that is written twice is paid twice. */
static bool start_task(const struct writeback_file *f, bool anything, struct task *out)
{
    uint64_t n = f->written_pos - f->started_pos;
    if (f->awaited || n == 0 || (n < STEP_MIN && !anything))
        return false;
    uint64_t to = n > STEP_MAX ? f->started_pos + STEP_MAX : f->written_pos;
    if (n >= STEP_MIN)
        to -= to % memory_page_bytes();
    *out = (struct task){(struct writeback_file *)f, START, f->started_pos, to};
    return true;
}

static bool by_datasync(const struct writeback *wb, const struct writeback_file *f)
{
    return wb->options.datasync || f->datasync;
}

/* A device may accept writes into a large cache, and then serve nothing while the next flush empties it.  That flush always comes,
 * from a checkpoint or the disk probe if from nothing else, so it is kept short enough for the window to absorb. */
static bool device_flush_is_due(const struct writeback *wb)
{
    return wb->unsynced >= wb->window / 2;
}

static bool choose_locked(struct writeback *wb, struct task *out)
{
    uint64_t now_ns = clock_mono_ns();
    bool press = pressed(wb);
    /* Starting costs nothing and fills the disk's queue: all of that before any waiting. */
    for (struct writeback_file *f = wb->head; f != NULL; f = f->next)
        if (start_task(f, !by_datasync(wb, f) && (press || old_enough(wb, f, now_ns)), out))
            return true;
    for (struct writeback_file *f = wb->head; f != NULL; f = f->next) {
        if (f->awaited || (!press && !old_enough(wb, f, now_ns)))
            continue;
        uint64_t to = f->written_pos;
        bool syncs = by_datasync(wb, f) || device_flush_is_due(wb);
        if (!syncs) {
            CHECK(f->started_pos > f->waited_pos);
            to = f->started_pos - f->waited_pos > STEP_MAX ? f->waited_pos + STEP_MAX : f->started_pos;
        }
        *out = (struct task){f, syncs ? SYNC : WAIT, f->waited_pos, to};
        return true;
    }
    return false;
}

static int carry_out(const struct writeback *wb, const struct task *t, int fd)
{
    struct disk_call call = disk_call_begin(wb->options.monitor, t->action == START ? DISK_IO_WRITE : DISK_IO_FLUSH);
    if (t->action == SYNC)
        return disk_call_end(call, disk_datasync(fd));
    return disk_call_end(call, (t->action == START ? disk_writeback_start : disk_writeback_wait)(fd, t->from, t->to - t->from));
}

static void tell_if_slow(const struct writeback *wb, uint64_t ns)
{
    static struct log_gate gate;
    uint64_t more;
    if (ns >= SLOW_FLUSH_NS && log_every(&gate, 10000, &more))
        log_warning("%s: a flush took %llu ms (%llu more)", wb->options.name, (unsigned long long)(ns / NS_PER_MS),
                    (unsigned long long)more);
}

static void finish_locked(struct writeback *wb, const struct task *t, int rc)
{
    struct writeback_file *f = t->file;
    if (rc != 0) {
        int err = errno;
        fail_locked(f, rc);
        pthread_mutex_unlock(&wb->lock);
        log_error("%s: cannot write back bytes %llu to %llu of a file: %s", wb->options.name, (unsigned long long)t->from,
                  (unsigned long long)t->to, strerror(err));
        if (f->on_error != NULL)
            f->on_error(f, rc);
        pthread_mutex_lock(&wb->lock);
    } else if (t->action == START) {
        set_positions_locked(f, f->waited_pos, max_u64(f->started_pos, t->to), f->written_pos);
    } else {
        set_positions_locked(f, max_u64(f->waited_pos, t->to), f->started_pos, f->written_pos);
    }
    if (f->listed) { /* to the end of the row */
        list_remove(wb, f);
        list_append(wb, f);
    }
}

static void flush_one_locked(struct writeback *wb, const struct task *t)
{
    struct writeback_file *f = t->file;
    int fd = f->fd;
    struct writeback_use use;
    begin_use_locked(f, &use);
    f->busy = true;
    if (t->action != START)
        wb->unsynced = t->action == SYNC ? 0 : wb->unsynced + (t->to - t->from);
    pthread_mutex_unlock(&wb->lock);

    int rc = carry_out(wb, t, fd);
    int err = errno;
    uint64_t took_ns = clock_mono_ns() - use.began_ns;
    tell_if_slow(wb, took_ns);

    pthread_mutex_lock(&wb->lock);
    if (t->action != START)
        note_flushed(wb, use.began_ns);
    errno = err;
    finish_locked(wb, t, rc);
    f->busy = false;
    end_use_locked(wb, f, &use);
    if (t->action != START || rc != 0)
        cleaner_locked(wb);
}

/* Until something grows old.  A busy volume that syncs for itself (group commit) dirties and cleans its file all the time: the
 * flusher does not wake for each, it looks once in a while, and goes to sleep for good when nothing has happened since. */
static int sleep_ms_locked(struct writeback *wb, bool active)
{
    uint64_t now_ns = clock_mono_ns(), limit_ns = age_limit_ns(wb), left_ns = limit_ns;
    for (const struct writeback_file *f = wb->head; f != NULL; f = f->next) {
        uint64_t age_ns = now_ns - f->dirty_since_ns;
        uint64_t until_ns = age_ns < limit_ns ? limit_ns - age_ns : 0;
        left_ns = until_ns < left_ns ? until_ns : left_ns;
    }
    if (wb->head == NULL && !active)
        return -1;
    return (int)(left_ns / NS_PER_MS) + 1;
}

static void sleep_locked(struct writeback *wb, bool active)
{
    int ms = sleep_ms_locked(wb, active);
    struct pollfd p = {.fd = wb->wake_fd, .events = POLLIN};
    uint64_t count;
    wb->sleep = ms == -1 ? FOR_EVER : TIMED;
    pthread_mutex_unlock(&wb->lock);
    if (poll(&p, 1, ms) == 1) {
        ssize_t n = read(wb->wake_fd, &count, sizeof count);
        (void)n;
    }
    pthread_mutex_lock(&wb->lock);
    wb->sleep = AWAKE;
    roll_member_respond(&wb->roll);
}

static void *flusher_main(void *arg)
{
    struct writeback *wb = arg;
    struct task t;
    pthread_setname_np(pthread_self(), wb->options.name);
    snprintf(wb->roll.name, sizeof wb->roll.name, "%s", wb->options.name);
    roll_call_join(&wb->roll, true);
    pthread_mutex_lock(&wb->lock);
    uint64_t seen = wb->activity;
    while (!wb->stop) {
        if (choose_locked(wb, &t)) {
            flush_one_locked(wb, &t);
            continue;
        }
        bool active = wb->activity != seen;
        seen = wb->activity;
        sleep_locked(wb, active);
    }
    pthread_mutex_unlock(&wb->lock);
    roll_call_leave(&wb->roll);
    return NULL;
}

/* ---- life ---- */

int writeback_new(const struct writeback_options *o, struct writeback **out)
{
    struct writeback *wb = calloc(1, sizeof *wb);
    if (wb == NULL)
        return DFS_ENOMEM;
    int rc = 0;
    wb->options = *o;
    wb->options.name = strdup(o->name);
    wb->window = max_u64(o->window_bytes, WRITEBACK_WINDOW_MIN);
    if (wb->options.max_age_ms == 0)
        wb->options.max_age_ms = WRITEBACK_AGE_DEFAULT_MS;
    pthread_mutex_init(&wb->lock, NULL);
    pthread_cond_init(&wb->let_go, NULL);
    wb->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wb->wake_fd == -1)
        rc = dfs_err_from_errno(errno);
    else if (wb->options.name == NULL)
        rc = DFS_ENOMEM;
    else
        rc = thread_start(&wb->thread, flusher_main, wb);
    if (rc == 0) {
        *out = wb;
        return 0;
    }
    if (wb->wake_fd != -1)
        close(wb->wake_fd);
    free((char *)wb->options.name);
    free(wb);
    return rc;
}

void writeback_free(struct writeback *wb)
{
    if (wb == NULL)
        return;
    pthread_mutex_lock(&wb->lock);
    CHECK(wb->head == NULL && wb->waiting == 0);
    wb->stop = true;
    wake_locked(wb);
    pthread_mutex_unlock(&wb->lock);
    CHECK(pthread_join(wb->thread, NULL) == 0);
    close(wb->wake_fd);
    pthread_cond_destroy(&wb->let_go);
    pthread_mutex_destroy(&wb->lock);
    free((char *)wb->options.name);
    free(wb);
}

void writeback_stats(const struct writeback *wb, struct writeback_stats *out)
{
    struct writeback *m = (struct writeback *)wb; /* the mutex alone is changed */
    pthread_mutex_lock(&m->lock);
    *out = (struct writeback_stats){
        .dirty_bytes = wb->dirty,
        .window_bytes = wb->window,
        .admitted_bytes = admitted_bytes(wb),
        .paced_ns = wb->paced_ns,
        .waiting = wb->waiting,
        .flush_errors = wb->flush_errors,
        .stalled_ns = wb->flushing > 0 ? clock_mono_ns() - wb->moved_ns : 0,
        .flush_seconds = &wb->flush_seconds,
    };
    pthread_mutex_unlock(&m->lock);
}
