/* Schedules and paces automatic vacuums, coordinates them with requested ones, and reports them to the leader. */
#include "volume/maintenance/auto_vacuum.h"

#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/space_policy.h"
#include "net/cluster/vacuum_backoff.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "volume/base/budget.h"
#include "volume/base/node.h"
#include "volume/base/tasks.h"
#include "volume/base/trend.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_space.h"
#include "volume/sets/sets_lifecycle.h"

#define LOOK_MS 1000u
#define PRESSED_LOOK_MS 200u /* while space is scarce, and the cleaning of gateways waits for the holes */
/* How long a compaction that a master requested waits for its commit. After that, the master is assumed to be gone. */
#define COMMIT_AWAITED_MS 600000u
#define TOLD_MAX 128u
/* Volumes of journals fill at the rate of all writes to virtual disks, so they are examined this often. */
#define JOURNAL_INTERVAL_MS 30000u
/* A failed vacuum is repeated this soon if writes may be waiting for the space. */
#define URGENT_RETRY_MS 5000u
/* For this long after a delete has found no space, any garbage is worth a vacuum. */
#define REJECTED_DELETE_LASTS_MS 15000u
/* While space is ample, a vacuum that nobody has asked for must free twice as much as it copies. */
#define AMPLE_THRESHOLD (2.0 / 3)
/* A vacuum waits for the sake of undo only while the room exceeds this part of the capacity. */
#define UNDO_ROOM_DIVISOR 20u
/* A full disk divides the garbage threshold by these. A vacuum holds up the writes and the hole punching of a journal. */
#define FULL_DIVISOR 32
#define FULL_JOURNAL_DIVISOR 4
/* A volume of the log collection is cheapest to vacuum just after a checkpoint, so with this much garbage it does not wait. */
#define LOG_GARBAGE_BYTES ((uint64_t)48 << 20)
#define LOG_GARBAGE_RATIO 0.75
/* On a full disk, checkpoints wait for the tails that others have freed, however many live tails share the volume. */
#define FULL_LOG_GARBAGE_BYTES (4u << 20)
/* Nor does it wait with this part of the room, which the cleaners would otherwise have to free at a far higher cost. */
#define LOG_ROOM_DIVISOR 4u
/* On a slow disk, less garbage than this is not worth the pause of the writes. */
#define SLOW_LOG_GARBAGE_BYTES (4u << 20)
/* With holes of so many times its live bytes, the vacuum of a volume adds little to what has been written to it. */
#define HOLES_PER_LIVE_BYTE 4u
/* Less garbage in a volume of journals waits for its round even on a full disk, or each root would cause a vacuum. */
#define URGENT_GARBAGE_BYTES_MIN (64u << 10)

/* The vacuum state of one volume. */
struct note {
    uint32_t volume_id;
    bool running;     /* an automatic vacuum is running */
    uint32_t callers; /* in auto_vacuum_compact() */
    uint64_t awaited_until_ms;
    uint16_t awaited_revision; /* the volume's revision until that commit */
    struct vacuum_backoff *backoff;
    bool unreported;
    double garbage; /* these three describe the last run */
    uint64_t before_bytes, after_bytes;
    LIST_ENTRY(note) entry;
};

struct auto_vacuum {
    struct auto_vacuum_deps deps;
    uint64_t round_ms[STORE_LOCATIONS_MAX]; /* when the last round began; each disk's task uses its own element */
    uint64_t log_round_ms[STORE_LOCATIONS_MAX], data_round_ms[STORE_LOCATIONS_MAX]; /* the same for the volumes of journals */
    struct latency_trend flushes[STORE_LOCATIONS_MAX]; /* of each directory; only for its disk's reclaim_step() */

    pthread_mutex_t lock;
    pthread_cond_t run_ended;
    bool following;
    bool follows_need; /* the operator has not set the threshold */
    bool defers_garbage; /* and vacuum is switched on; unlike interval_s, it outlasts a change of leader */
    double threshold;
    uint32_t interval_s;
    uint32_t *left_alone;
    size_t left_alone_count;
    LIST_HEAD(, note) notes;
    uint64_t vacuumed, failed, freed_bytes;
};

/* ---- free space ---- */

/* Whether a copy waits for more room than removing the redundant replicas will give. */
static bool lacks_requested_room(struct dir_room room)
{
    return room.room_bytes + room.redundant_bytes < room.requested_bytes;
}

static bool is_requested(const struct auto_vacuum *vacuum, uint32_t dir)
{
    return lacks_requested_room(store_dir_room(vacuum->deps.store, dir));
}

/* Redundant replicas go before anything is copied, so they count as room.  The room that a copy waits for is taken. */
static struct space_state space_in(struct dir_room room)
{
    if (room.capacity_bytes == 0)
        return (struct space_state){.room_bytes = UINT64_MAX};
    if (lacks_requested_room(room))
        return (struct space_state){.capacity_bytes = room.capacity_bytes};
    return (struct space_state){.room_bytes = room.room_bytes + room.redundant_bytes, .capacity_bytes = room.capacity_bytes};
}

static struct space_state space_of(const struct auto_vacuum *vacuum, uint32_t dir)
{
    return space_in(store_dir_room(vacuum->deps.store, dir));
}

/* The space by which undo and the I/O budget are given up.  A clone is no reason for that. */
static struct space_state pressing_space_of(const struct auto_vacuum *vacuum, uint32_t dir)
{
    struct dir_room room = store_dir_room(vacuum->deps.store, dir);

    if (room.request_keeps_undo)
        room.requested_bytes = 0;
    return space_in(room);
}

static enum space_level level_of(const struct auto_vacuum *vacuum, uint32_t dir)
{
    return space_level_of(space_of(vacuum, dir));
}

static bool rejects_deletes(const struct auto_vacuum *vacuum, uint32_t dir)
{
    struct location_info l;

    store_location_info(vacuum->deps.store, dir, &l);
    return l.delete_rejected_ms != 0 && clock_mono_ms() < l.delete_rejected_ms + REJECTED_DELETE_LASTS_MS;
}

/* A threshold above the default is the operator's decision to keep deleted data, whatever space there is. */
static bool may_lower_threshold_locked(const struct auto_vacuum *vacuum)
{
    return vacuum->threshold <= VACUUM_LOWERED_THRESHOLD_MAX;
}

/* Each punched record keeps about a block.  On a disk that is much smaller than the size limit of a volume, these blocks would take
 * the room long before the volume is full. */
static bool should_drop_holes(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    uint64_t live_bytes = v->file_bytes - min_u64(v->file_bytes, v->deleted_bytes);

    return v->freed_bytes > HOLES_PER_LIVE_BYTE * live_bytes && level_of(vacuum, v->location_index) >= SPACE_SHORT;
}

static double journal_threshold_locked(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (should_drop_holes(vacuum, v) && !rejects_deletes(vacuum, v->location_index))
        return fmin(vacuum->threshold, 1.0 / SPACE_DEAD_DIVISOR_MAX);
    if ((v->no_write & VOLUME_DISK_LOW) == 0 && !is_requested(vacuum, v->location_index))
        return vacuum->threshold;
    if (rejects_deletes(vacuum, v->location_index))
        return 0; /* the garbage cannot grow any further */
    if (v->role == COLLECTION_JOURNAL_LOG)
        return fmin(vacuum->threshold / FULL_JOURNAL_DIVISOR, FULL_LOG_GARBAGE_BYTES / (double)(v->dat_bytes + 1));
    return vacuum->threshold / FULL_JOURNAL_DIVISOR;
}

/* The share of garbage from which the free space calls for a vacuum. */
static double needed_threshold_locked(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    struct space_state space = space_of(vacuum, v->location_index);

    if (!may_lower_threshold_locked(vacuum))
        return INFINITY;
    if ((v->no_write & VOLUME_DISK_LOW) == 0 && !should_drop_holes(vacuum, v))
        return space_level_of(space) == SPACE_AMPLE ? INFINITY : space_dead_share(space);
    if (v->freed_bytes > v->deleted_bytes / 2) /* punching frees more, and a vacuum would hold it up */
        return journal_threshold_locked(vacuum, v);
    return rejects_deletes(vacuum, v->location_index) ? 0 : vacuum->threshold / FULL_DIVISOR;
}

/* The share from which the periodic round vacuums a volume, whatever space there is. */
static double periodic_threshold_locked(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (!vacuum->follows_need || store_vacuum_saves_slot(vacuum->deps.store, v->id))
        return vacuum->threshold;
    return store_vacuum_fills_trash(vacuum->deps.store, v->id) ? INFINITY : AMPLE_THRESHOLD;
}

/* The lowest threshold that applies to the volume at any time. */
static double threshold_locked(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (collection_holds_journals(v->role))
        return journal_threshold_locked(vacuum, v);
    return fmin(needed_threshold_locked(vacuum, v), periodic_threshold_locked(vacuum, v));
}

/* Whether writes may soon wait for the space that a vacuum of the volume frees. */
static bool is_awaited(struct auto_vacuum *vacuum, const struct volume_info *v)
{
    return collection_holds_journals(v->role) || level_of(vacuum, v->location_index) >= SPACE_SHORT;
}

/* ---- notes ---- */

/* Finds or creates the note. Returns NULL if memory is exhausted. */
static struct note *note_locked(struct auto_vacuum *vacuum, uint32_t volume_id)
{
    struct note *n;

    LIST_FOREACH(n, &vacuum->notes, entry)
        if (n->volume_id == volume_id)
            return n;
    n = calloc(1, sizeof *n);
    if (n != NULL) {
        n->volume_id = volume_id;
        LIST_INSERT_HEAD(&vacuum->notes, n, entry);
    }
    return n;
}

static double garbage_of(const struct auto_vacuum *vacuum, uint32_t volume_id)
{
    double garbage;

    return store_vacuum_check_beside_holes(vacuum->deps.store, volume_id, &garbage) == 0 ? garbage : 0;
}

static bool needs_vacuum_locked(struct auto_vacuum *vacuum, uint32_t volume_id)
{
    struct volume_info v;

    return store_volume_info(vacuum->deps.store, volume_id, &v) && garbage_of(vacuum, volume_id) > threshold_locked(vacuum, &v) / 2;
}

/* A failure is over when the volume needs no vacuum any more. */
static void prune_notes_locked(struct auto_vacuum *vacuum)
{
    for (struct note *n = LIST_FIRST(&vacuum->notes), *next; n != NULL; n = next) {
        next = LIST_NEXT(n, entry);
        if (n->backoff != NULL && !needs_vacuum_locked(vacuum, n->volume_id))
            n->unreported = vacuum_backoff_clear(&n->backoff);
        if (n->running || n->callers > 0 || n->unreported || n->backoff != NULL || clock_mono_ms() < n->awaited_until_ms)
            continue;
        LIST_REMOVE(n, entry);
        free(n);
    }
}

/* ---- copying ---- */

struct pace {
    struct auto_vacuum *auto_vacuum;
    struct volume_info *volume; /* as of the start */
    uint64_t paid_bytes;
    int (*progress)(void *arg, uint64_t bytes);
    void *arg;
    bool is_outdated;
};

/* A run keeps the records that die after it has passed them. During a wave of deletes it would copy the whole volume to free only
 * the first few, while writes wait. So it starts again whenever the garbage has doubled, which cannot happen often. */
static bool is_outdated(struct auto_vacuum *vacuum, const struct volume_info *start)
{
    struct volume_info now;

    return !collection_holds_journals(start->role) && !rejects_deletes(vacuum, start->location_index) &&
           store_volume_info(vacuum->deps.store, start->id, &now) && (now.no_write & VOLUME_DISK_LOW) != 0 &&
           now.deleted_bytes > 2 * start->deleted_bytes;
}

/* The vacuum of a volume of journals is part of the cost of every write. Writes may also be waiting for a vacuum where space is
 * scarce, so only a configured rate applies there. */
static bool is_paced(struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (collection_holds_journals(v->role))
        return false;
    if (budget_is_configured(vacuum->deps.budget))
        return true;
    return space_level_of(pressing_space_of(vacuum, v->location_index)) != SPACE_SCARCE;
}

/* Data that clients append meanwhile is not paced, or a vacuum that is slower than the clients would never end. */
static int keep_pace(void *arg, uint64_t bytes)
{
    struct pace *p = arg;
    uint64_t due = min_u64(bytes, p->volume->dat_bytes + p->volume->deleted_bytes); /* deleted bytes are reread for the trash */
    struct auto_vacuum *vacuum = p->auto_vacuum;
    int rc = is_paced(vacuum, p->volume)
                 ? budget_spend(vacuum->deps.budget, p->volume->location_index, BUDGET_VACUUM, due - p->paid_bytes)
                 : 0;

    p->paid_bytes = due;
    if (rc == 0)
        rc = p->progress(p->arg, bytes);
    p->is_outdated = rc == 0 && is_outdated(vacuum, p->volume);
    return p->is_outdated ? DFS_ECANCELLED : rc;
}

/* Updates *p->volume if it starts again. */
static int compact(struct pace *p, uint64_t token, struct vacuum_outcome *out)
{
    struct store *store = p->auto_vacuum->deps.store;
    uint32_t volume_id = p->volume->id;
    int rc;

    while ((rc = store_vacuum_compact(store, volume_id, token, keep_pace, p, out)) == DFS_ECANCELLED && p->is_outdated) {
        if (!store_volume_info(store, volume_id, p->volume))
            return DFS_ENOVOLUME;
        log_info("the vacuum of volume %" PRIu32 " starts again, because its garbage has doubled", volume_id);
        p->paid_bytes = 0;
        p->is_outdated = false;
    }
    return rc;
}

int auto_vacuum_compact(struct auto_vacuum *vacuum, uint32_t volume_id, uint64_t token, int (*progress)(void *arg, uint64_t bytes),
                        void *arg, struct vacuum_outcome *out)
{
    struct volume_info v;
    struct pace pace = {.auto_vacuum = vacuum, .volume = &v, .progress = progress, .arg = arg};
    struct note *n;
    int rc = DFS_ENOVOLUME;

    *out = (struct vacuum_outcome){0};
    pthread_mutex_lock(&vacuum->lock);
    n = note_locked(vacuum, volume_id);
    if (n != NULL)
        n->callers++;
    while (n != NULL && n->running)
        pthread_cond_wait(&vacuum->run_ended, &vacuum->lock);
    pthread_mutex_unlock(&vacuum->lock);
    if (n == NULL)
        return DFS_ENOMEM;
    if (store_volume_info(vacuum->deps.store, volume_id, &v))
        rc = compact(&pace, token, out);
    pthread_mutex_lock(&vacuum->lock);
    n->callers--;
    if (rc == 0) {
        n->awaited_until_ms = clock_mono_ms() + COMMIT_AWAITED_MS;
        n->awaited_revision = v.compact_revision;
    }
    pthread_mutex_unlock(&vacuum->lock);
    return rc;
}

/* ---- an automatic vacuum ---- */

struct run {
    struct auto_vacuum *auto_vacuum;
    struct volume_info volume;
    struct note *note;
};

/* A backfill may wait for space indefinitely, so neither side waits for its end; the engine protects the passes that are running.
 * Only the leader knows the state of the other replicas in an unmanaged set. */
static bool set_allows_locked(const struct auto_vacuum *vacuum, uint32_t volume_id)
{
    struct set_view set;

    sets_view(vacuum->deps.sets, volume_id, &set);
    if (set.role != SET_UNMANAGED)
        return set.role == SET_IN_SYNC || set.role == SET_BACKFILLING;
    for (size_t i = 0; i < vacuum->left_alone_count; i++)
        if (vacuum->left_alone[i] == volume_id)
            return false;
    return true;
}

/* A stop must not wait for a vacuum, and in maintenance mode the operator may be copying the files. */
static bool may_change_files(const void *arg)
{
    const struct volume_node *node = arg;

    return !atomic_load(&node->stopping) && !atomic_load(&node->maintenance);
}

static bool may_go_on_locked(const struct run *r)
{
    return may_change_files(r->auto_vacuum->deps.node) && r->note->callers == 0 && set_allows_locked(r->auto_vacuum, r->volume.id);
}

static int go_on(void *arg, uint64_t)
{
    const struct run *r = arg;
    bool may;

    pthread_mutex_lock(&r->auto_vacuum->lock);
    may = may_go_on_locked(r);
    pthread_mutex_unlock(&r->auto_vacuum->lock);
    return may ? 0 : DFS_ECANCELLED;
}

static bool begin_locked(struct run *r, double garbage)
{
    struct auto_vacuum *vacuum = r->auto_vacuum;
    uint64_t now_ms = clock_mono_ms();

    if (vacuum->interval_s == 0 || garbage <= 0 || garbage < threshold_locked(vacuum, &r->volume))
        return false;
    r->note = note_locked(vacuum, r->volume.id);
    if (r->note == NULL || r->note->running || vacuum_backoff_waits(r->note->backoff, now_ms) || !may_go_on_locked(r))
        return false;
    r->note->running = now_ms >= r->note->awaited_until_ms || r->note->awaited_revision != r->volume.compact_revision;
    return r->note->running;
}

static void end_locked(struct run *r, double garbage, int rc, const struct vacuum_outcome *out)
{
    struct auto_vacuum *vacuum = r->auto_vacuum;
    struct note *n = r->note;
    const char *why = out->why[0] != '\0' ? out->why : dfs_err_text(rc);

    n->running = false;
    pthread_cond_broadcast(&vacuum->run_ended);
    if (rc == DFS_ECANCELLED || rc == DFS_ENOVOLUME || rc == DFS_EBUSY) /* busy: a peer reads it */
        return;
    n->unreported = true;
    n->garbage = garbage;
    n->before_bytes = r->volume.dat_bytes - r->volume.freed_bytes;
    n->after_bytes = rc == 0 ? out->dat_bytes : 0;
    if (rc == 0) {
        vacuum->vacuumed++;
        vacuum->freed_bytes += n->before_bytes - min_u64(n->before_bytes, n->after_bytes);
        (void)vacuum_backoff_clear(&n->backoff);
        return;
    }
    vacuum->failed++;
    if (vacuum_backoff_failed(&n->backoff, clock_mono_ms(), (uint64_t)vacuum->interval_s * 1000, why))
        log_warning("cannot vacuum volume %" PRIu32 ": %s", n->volume_id, why);
    if (n->backoff != NULL && is_awaited(vacuum, &r->volume))
        n->backoff->until_ms = min_u64(n->backoff->until_ms, clock_mono_ms() + URGENT_RETRY_MS);
}

static void vacuum(struct auto_vacuum *vacuum, uint32_t volume_id)
{
    struct store *store = vacuum->deps.store;
    struct run r = {.auto_vacuum = vacuum};
    struct pace pace = {.auto_vacuum = vacuum, .volume = &r.volume, .progress = go_on, .arg = &r};
    struct vacuum_outcome out;
    double garbage = garbage_of(vacuum, volume_id);
    uint64_t token = rand_u64() | 1; /* 0 would be no token */
    bool begun;
    int rc;

    if (!store_volume_info(store, volume_id, &r.volume))
        return;
    pthread_mutex_lock(&vacuum->lock);
    begun = begin_locked(&r, garbage);
    pthread_mutex_unlock(&vacuum->lock);
    if (!begun)
        return;
    rc = compact(&pace, token, &out);
    if (rc == 0)
        rc = store_vacuum_commit(store, volume_id, token, &out);
    store_refresh_space(store, r.volume.location_index); /* the next volume may no longer need a vacuum */
    pthread_mutex_lock(&vacuum->lock);
    end_locked(&r, garbage, rc, &out);
    pthread_mutex_unlock(&vacuum->lock);
}

/* ---- a disk's round ---- */

/* The greatest share of garbage frees the most space for the least copying. */
static int worst_first(const void *a, const void *b)
{
    const struct volume_info *x = a, *y = b;
    double of_x = (double)x->deleted_bytes / (double)(x->file_bytes + 1);
    double of_y = (double)y->deleted_bytes / (double)(y->file_bytes + 1);

    return of_x > of_y ? -1 : of_x < of_y;
}

/* The first round comes one interval after the policy. By then the leader has seen all volumes, and listed those to skip. */
static bool round_is_due(struct auto_vacuum *vacuum, uint32_t disk)
{
    uint64_t now_ms = clock_mono_ms(), interval_ms;

    pthread_mutex_lock(&vacuum->lock);
    interval_ms = (uint64_t)vacuum->interval_s * 1000;
    pthread_mutex_unlock(&vacuum->lock);
    if (interval_ms == 0 || store_loading(vacuum->deps.store))
        return false;
    if (vacuum->round_ms[disk] == 0)
        vacuum->round_ms[disk] = now_ms;
    if (now_ms - vacuum->round_ms[disk] < interval_ms)
        return false;
    vacuum->round_ms[disk] = now_ms;
    return true;
}

/* ---- the volumes of journals ---- */

/* Whatever stops automatic vacuums also stops hole punching: the operator may be copying the files. */
static bool may_free_space(struct auto_vacuum *vacuum)
{
    pthread_mutex_lock(&vacuum->lock);
    bool enabled = vacuum->interval_s != 0;
    pthread_mutex_unlock(&vacuum->lock);
    return enabled && may_change_files(vacuum->deps.node);
}

/* Undo can still restore the deleted content of S3 and of file systems, so that stays while space is ample.  With a
 * threshold that is set, vacuum frees it like any other garbage. */
static int punch_volume(struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (v->role == COLLECTION_JOURNAL_DATA)
        return store_punch_holes(vacuum->deps.store, v->id);
    if (v->deleted_bytes == 0)
        return 0;
    pthread_mutex_lock(&vacuum->lock);
    bool is_needed = vacuum->follows_need && level_of(vacuum, v->location_index) != SPACE_AMPLE;
    pthread_mutex_unlock(&vacuum->lock);
    return store_punch_content(vacuum->deps.store, v->id, is_needed);
}

/* Returns the number of the disk's volumes with that role. */
static uint32_t punch_holes(struct auto_vacuum *vacuum, uint32_t disk, enum collection_role role)
{
    static struct log_gate gate;
    struct volume_info *all = NULL;
    uint32_t count = 0;
    uint64_t suppressed;

    (void)store_journal_volumes(vacuum->deps.store, disk, role, &all, &count);
    for (uint32_t i = 0; i < count && may_free_space(vacuum); i++) {
        int rc = punch_volume(vacuum, &all[i]);

        if (rc != 0 && rc != DFS_ENOVOLUME && log_every(&gate, JOURNAL_INTERVAL_MS, &suppressed))
            log_warning("cannot free the space of deleted records in volume %" PRIu32 ": %s", all[i].id, dfs_err_text(rc));
    }
    free(all);
    return count;
}

static bool is_urgent(struct auto_vacuum *vacuum, const struct volume_info *v)
{
    bool is_mostly_garbage = (double)v->deleted_bytes >= LOG_GARBAGE_RATIO * (double)v->file_bytes;
    bool would_help = v->deleted_bytes >= v->freed_bytes + URGENT_GARBAGE_BYTES_MIN || rejects_deletes(vacuum, v->location_index);
    uint64_t share_bytes = space_of(vacuum, v->location_index).room_bytes / LOG_ROOM_DIVISOR;
    uint64_t log_limit_bytes = min_u64(max_u64(share_bytes, FULL_LOG_GARBAGE_BYTES), LOG_GARBAGE_BYTES);
    bool lacks_room = (v->no_write & VOLUME_DISK_LOW) != 0 || is_requested(vacuum, v->location_index);

    return (lacks_room && would_help) ||
           (v->role == COLLECTION_JOURNAL_LOG && v->deleted_bytes >= log_limit_bytes && is_mostly_garbage);
}

static void note_flushes(struct auto_vacuum *vacuum, uint32_t dir)
{
    struct location_info l;

    store_location_info(vacuum->deps.store, dir, &l);
    const struct metric_histogram *h = l.flush_seconds;

    if (h != NULL)
        (void)latency_trend_note(&vacuum->flushes[dir], metric_observed(h), metric_observed_ns(h), l.stalled_ns > 0);
}

/* The commit of a vacuum holds the writes for a dozen flushes, and every small write waits for the log collection.  A disk
 * that has become idle still counts as slow, because the next write may come at any time. */
static bool should_postpone(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    if (v->role != COLLECTION_JOURNAL_LOG || !vacuum->flushes[v->location_index].slow)
        return false;
    return v->deleted_bytes < SLOW_LOG_GARBAGE_BYTES && level_of(vacuum, v->location_index) < SPACE_SHORT;
}

static void vacuum_journal_volumes(struct auto_vacuum *auto_vacuum, uint32_t disk, enum collection_role role, uint64_t *round_ms)
{
    bool is_due = clock_mono_ms() - *round_ms >= clock_interval_ms(JOURNAL_INTERVAL_MS);
    struct volume_info *all;
    uint32_t count;

    if (!may_free_space(auto_vacuum) || store_loading(auto_vacuum->deps.store)) {
        *round_ms = clock_mono_ms(); /* after a start, hole punching gets the first turn */
        return;
    }
    if (store_journal_volumes(auto_vacuum->deps.store, disk, role, &all, &count) != 0)
        return;
    if (is_due)
        *round_ms = clock_mono_ms();
    if (count > 1)
        qsort(all, count, sizeof *all, worst_first);
    for (uint32_t i = 0; i < count && all[i].deleted_bytes > 0; i++)
        if ((is_due && !should_postpone(auto_vacuum, &all[i])) || is_urgent(auto_vacuum, &all[i]))
            vacuum(auto_vacuum, all[i].id);
    free(all);
}

/* This work is short and must keep up with the writes, so it does not share a thread with vacuums that may take an hour. */
static uint32_t reclaim_step(void *arg, uint32_t disk)
{
    struct auto_vacuum *vacuum = arg;
    uint32_t count = punch_holes(vacuum, disk, COLLECTION_JOURNAL_DATA);
    bool is_pressed = false;

    count += punch_holes(vacuum, disk, COLLECTION_S3);
    count += punch_holes(vacuum, disk, COLLECTION_FS);
    vacuum_journal_volumes(vacuum, disk, COLLECTION_JOURNAL_LOG, &vacuum->log_round_ms[disk]);
    for (uint32_t dir = 0; dir < store_location_count(vacuum->deps.store); dir++) {
        if (store_disk_of(vacuum->deps.store, dir) != disk)
            continue;
        store_review_space(vacuum->deps.store, dir);
        note_flushes(vacuum, dir);
        is_pressed |= level_of(vacuum, dir) == SPACE_SCARCE;
    }
    return is_pressed && count > 0 ? PRESSED_LOOK_MS : LOOK_MS;
}

/* The share of the volume's disk space that a vacuum would free. */
static double stored_garbage(const struct volume_info *v)
{
    uint64_t dead_bytes = v->deleted_bytes - min_u64(v->deleted_bytes, v->freed_bytes);
    uint64_t live_bytes = v->file_bytes - min_u64(v->file_bytes, v->deleted_bytes);

    return (double)dead_bytes / (double)max_u64(dead_bytes + live_bytes, 1);
}

static bool is_its_turn(struct auto_vacuum *vacuum, const struct volume_info *v, bool is_due)
{
    struct space_state space = pressing_space_of(vacuum, v->location_index);
    double garbage = garbage_of(vacuum, v->id);

    pthread_mutex_lock(&vacuum->lock);
    bool is_periodic = is_due && garbage >= periodic_threshold_locked(vacuum, v);
    bool is_needed = fmin(garbage, stored_garbage(v)) >= needed_threshold_locked(vacuum, v);
    pthread_mutex_unlock(&vacuum->lock);
    if (is_periodic || !is_needed)
        return is_periodic;
    return space.room_bytes <= space.capacity_bytes / UNDO_ROOM_DIVISOR || !store_vacuum_endangers_undo(vacuum->deps.store, v->id);
}

static uint32_t step(void *arg, uint32_t disk)
{
    struct auto_vacuum *auto_vacuum = arg;
    struct store *store = auto_vacuum->deps.store;
    struct volume_info *all;
    uint32_t count;
    bool is_pressed = false;

    for (uint32_t dir = 0; dir < store_location_count(store); dir++) {
        if (store_disk_of(store, dir) != disk)
            continue;
        store_vacuum_resume(store, dir);
        is_pressed |= level_of(auto_vacuum, dir) >= SPACE_SHORT && !store_loading(store);
    }
    vacuum_journal_volumes(auto_vacuum, disk, COLLECTION_JOURNAL_DATA, &auto_vacuum->data_round_ms[disk]);
    bool is_due = round_is_due(auto_vacuum, disk);

    if ((!is_due && !is_pressed) || store_snapshot(store, &all, &count) != 0)
        return LOOK_MS;
    qsort(all, count, sizeof *all, worst_first);
    for (const struct volume_info *v = all; v < all + count && v->deleted_bytes > 0; v++)
        if (store_disk_of(store, v->location_index) == disk && !collection_holds_journals(v->role) &&
            is_its_turn(auto_vacuum, v, is_due))
            vacuum(auto_vacuum, v->id);
    free(all);
    return LOOK_MS;
}

/* ---- the leader ---- */

void auto_vacuum_follow(struct auto_vacuum *vacuum, const MasterPb__VacuumPolicy *policy)
{
    uint32_t *ids = policy != NULL ? calloc(policy->n_left_alone + 1, sizeof *ids) : NULL;

    pthread_mutex_lock(&vacuum->lock);
    vacuum->following = ids != NULL && policy->garbage_threshold >= 0 && policy->garbage_threshold <= 1;
    vacuum->interval_s = 0;
    if (vacuum->following) {
        uint32_t *old = vacuum->left_alone;

        for (size_t i = 0; i < policy->n_left_alone; i++)
            ids[i] = policy->left_alone[i];
        vacuum->threshold = policy->garbage_threshold;
        vacuum->follows_need = policy->follows_need;
        vacuum->defers_garbage = policy->follows_need && policy->interval_seconds != 0;
        vacuum->interval_s = policy->interval_seconds;
        vacuum->left_alone_count = policy->n_left_alone;
        vacuum->left_alone = ids;
        ids = old;
    }
    pthread_mutex_unlock(&vacuum->lock);
    free(ids);
}

bool auto_vacuum_defers_garbage(struct auto_vacuum *vacuum)
{
    pthread_mutex_lock(&vacuum->lock);
    bool defers = vacuum->defers_garbage;
    pthread_mutex_unlock(&vacuum->lock);
    return defers;
}

static bool has_failed_locked(const struct auto_vacuum *vacuum, uint32_t volume_id)
{
    const struct note *n;

    LIST_FOREACH(n, &vacuum->notes, entry)
        if (n->volume_id == volume_id)
            return n->backoff != NULL;
    return false;
}

/* Whether the volume's garbage is freed both when its directory is full and when room is requested. */
static bool is_releasable_locked(const struct auto_vacuum *vacuum, const struct volume_info *v)
{
    double least_share = 1.0 / SPACE_DEAD_DIVISOR_MAX;
    bool is_journal = collection_holds_journals(v->role);
    bool is_open = v->no_write == 0 || volume_takes_deletes_only(v->no_write);

    if (vacuum->interval_s == 0 || v->shard_set != 0 || !is_open || !(is_journal || may_lower_threshold_locked(vacuum)))
        return false;
    if (is_journal || v->freed_bytes > v->deleted_bytes / 2)
        least_share = fmax(least_share, vacuum->threshold / FULL_JOURNAL_DIVISOR);
    return stored_garbage(v) >= least_share && !has_failed_locked(vacuum, v->id) && set_allows_locked(vacuum, v->id);
}

void auto_vacuum_count_garbage(struct auto_vacuum *vacuum, const struct volume_info *volumes, uint32_t count,
                               uint64_t bytes[STORE_LOCATIONS_MAX])
{
    pthread_mutex_lock(&vacuum->lock);
    for (uint32_t i = 0; i < count; i++) {
        const struct volume_info *v = &volumes[i];

        if (v->deleted_bytes >= v->freed_bytes + URGENT_GARBAGE_BYTES_MIN && is_releasable_locked(vacuum, v))
            bytes[v->location_index] += v->deleted_bytes - v->freed_bytes;
    }
    pthread_mutex_unlock(&vacuum->lock);
}

static void fill_result(MasterPb__VacuumResult *m, const struct note *n)
{
    master_pb__vacuum_result__init(m);
    m->volume_id = n->volume_id;
    m->garbage = n->garbage;
    m->before_bytes = n->before_bytes;
    m->after_bytes = n->after_bytes;
    if (n->backoff == NULL)
        return;
    m->failures = n->backoff->failures;
    m->why = n->backoff->why;
    m->next_try_seconds = vacuum_backoff_left_s(n->backoff, clock_mono_ms());
}

void auto_vacuum_report(struct auto_vacuum *vacuum, struct grpc_call *stream)
{
    MasterPb__Heartbeat heartbeat = MASTER_PB__HEARTBEAT__INIT;
    MasterPb__VacuumResult results[TOLD_MAX], *list[TOLD_MAX];
    struct note *n;

    heartbeat.vacuums = list;
    pthread_mutex_lock(&vacuum->lock);
    prune_notes_locked(vacuum);
    LIST_FOREACH(n, &vacuum->notes, entry) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): what was pruned has left the list */
        bool again = n->backoff != NULL && heartbeat.n_vacuums < TOLD_MAX / 2; /* the other half is for new results */

        if (!vacuum->following || heartbeat.n_vacuums == TOLD_MAX || !(n->unreported || again))
            continue;
        list[heartbeat.n_vacuums] = &results[heartbeat.n_vacuums];
        fill_result(list[heartbeat.n_vacuums++], n);
        n->unreported = false;
    }
    if (heartbeat.n_vacuums > 0)
        grpc_call_send(stream, &heartbeat.base);
    pthread_mutex_unlock(&vacuum->lock);
}

/* ---- status and metrics ---- */

void auto_vacuum_status(struct auto_vacuum *vacuum, struct jsonw *out)
{
    const struct note *n;

    pthread_mutex_lock(&vacuum->lock);
    jsonw_put_object(out, "Vacuum");
    jsonw_put_u64(out, "IntervalSeconds", vacuum->interval_s);
    jsonw_put_double(out, "GarbageThreshold", vacuum->threshold);
    jsonw_put_u64(out, "Vacuumed", vacuum->vacuumed);
    jsonw_put_array(out, "Running");
    LIST_FOREACH(n, &vacuum->notes, entry)
        if (n->running || n->callers > 0)
            jsonw_u64(out, n->volume_id);
    jsonw_array_end(out);
    jsonw_put_array(out, "Failing");
    LIST_FOREACH(n, &vacuum->notes, entry)
        if (n->backoff != NULL)
            vacuum_backoff_status(n->backoff, n->volume_id, clock_mono_ms(), out);
    jsonw_array_end(out);
    jsonw_object_end(out);
    pthread_mutex_unlock(&vacuum->lock);
}

void auto_vacuum_metrics(struct auto_vacuum *vacuum, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, "dfs_volume_vacuums_total", "Automatic vacuums on this server.");

    pthread_mutex_lock(&vacuum->lock);
    metric_put(f, LABELS("success", "true"), vacuum->vacuumed);
    metric_put(f, LABELS("success", "false"), vacuum->failed);
    metric_put_counter(out, "dfs_volume_vacuum_freed_bytes_total", "Bytes that automatic vacuums have freed.", vacuum->freed_bytes);
    pthread_mutex_unlock(&vacuum->lock);
}

/* ---- lifecycle ---- */

int auto_vacuum_new(const struct auto_vacuum_deps *deps, struct auto_vacuum **out)
{
    struct auto_vacuum *vacuum = calloc(1, sizeof *vacuum);

    if (vacuum == NULL)
        return DFS_ENOMEM;
    vacuum->deps = *deps;
    pthread_mutex_init(&vacuum->lock, NULL);
    pthread_cond_init(&vacuum->run_ended, NULL);
    store_on_vacuum_step(deps->store, may_change_files, deps->node);
    *out = vacuum;
    return auto_vacuum_add_disks(vacuum);
}

int auto_vacuum_add_disks(struct auto_vacuum *vacuum)
{
    int rc = tasks_repeat(sets_tasks(vacuum->deps.sets), TASK_VACUUM, vacuum->deps.store, step, vacuum);

    return rc != 0 ? rc : tasks_repeat(sets_tasks(vacuum->deps.sets), TASK_RECLAIM, vacuum->deps.store, reclaim_step, vacuum);
}

void auto_vacuum_free(struct auto_vacuum *vacuum)
{
    if (vacuum == NULL)
        return;
    for (struct note *n = LIST_FIRST(&vacuum->notes), *next; n != NULL; n = next) {
        next = LIST_NEXT(n, entry);
        free(n->backoff);
        free(n);
    }
    pthread_cond_destroy(&vacuum->run_ended);
    pthread_mutex_destroy(&vacuum->lock);
    free(vacuum->left_alone);
    free(vacuum);
}
