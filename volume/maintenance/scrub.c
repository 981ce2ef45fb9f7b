/* Schedules the scrub of each volume, and reports the results. */
#include "volume/maintenance/scrub.h"

#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/jsonw.h"
#include "volume/base/node.h"
#include "volume/base/tasks.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/damage_mark.h"
#include "volume/engine/store_health.h"
#include "volume/maintenance/dir_watch.h"
#include "volume/maintenance/scrub_state.h"
#include "volume/maintenance/scrub_volume.h"
#include "volume/sets/sets_lifecycle.h"

#define LOOK_MS 1000u
#define PASS_GAP_MS 10u
#define REVIEW_MS clock_interval_ms(60000u)
#define SAVE_MS clock_interval_ms(5000u)
/* The delay before a volume's first pass. It restarts while the volume grows by GROWING_BYTES between two reviews. */
#define NEW_DELAY_MS 180000u
#define GROWING_BYTES (64u << 20)
/* The process that changed a file may not have finished yet. */
#define TOUCHED_DELAY_MS clock_interval_ms(5000u)
/* Errors are retried with exponential backoff, and the retries use only a fraction of the time. */
static const struct backoff retries = {.first_ms = 2000, .limit_ms = 256000};
#define RETRY_PAUSE_FACTOR 20u
#define PASS_POLL_MS       50u
#define LATE_MIN_MS        10000u

struct scrub_dir {
    struct scrub_state state_table; /* protected by the lock, like the next two */
    bool has_file, unsaved;
    pthread_mutex_t save_lock; /* held while the file is written; taken before the lock */
    /* used by the disk's task; two tasks may overlap briefly when another disk takes the slot */
    _Atomic uint64_t reviewed_ms, saved_ms, suspicions;
    _Atomic uint32_t volumes;
};

struct scrub {
    struct scrub_deps deps;
    _Atomic double days;
    _Atomic uint64_t period_ms; /* 0 = scrub only on request, or after a read has found an error */
    _Atomic int watch_fd;
    pthread_mutex_t lock; /* also held for sets_report_scrub(), so that no report overwrites a later one */
    uint64_t passes, faulty_passes, read_bytes, repaired, last_s;
    struct scrub_dir dirs[STORE_LOCATIONS_MAX];
};

static uint64_t wall_ms(void)
{
    return clock_wall_ns() / 1000000;
}

static void due_within(uint64_t *due_ms, uint64_t ms)
{
    uint64_t then_ms = clock_mono_ms() + ms;

    if (*due_ms == 0 || then_ms < *due_ms)
        *due_ms = then_ms;
}

static void require_save_locked(struct scrub_dir *f)
{
    f->has_file = true;
    f->unsaved = true;
}

/* A volume that has moved keeps its results. Its new file counts as changed, so it is scrubbed soon. */
static struct scrub_entry *entry_locked(struct scrub *s, const struct volume_info *v)
{
    struct scrub_state *own = &s->dirs[v->location_index].state_table;
    const struct scrub_entry *found = scrub_state_find(own, v->id);
    bool is_new = found == NULL || found->is_superseded;
    struct scrub_entry *e = scrub_state_entry(own, v->id);

    if (e != NULL && e->is_unmounted) /* it is back, and counts as not reviewed */
        e->dat_bytes = 0;
    if (e != NULL)
        e->is_superseded = e->is_unmounted = false;
    for (uint32_t i = 0; is_new && e != NULL && i < store_location_count(s->deps.store); i++) {
        const struct scrub_entry *old = scrub_state_find(&s->dirs[i].state_table, v->id);

        if (old != NULL && old != e && !old->is_superseded && old->scrubbed_ms >= e->scrubbed_ms)
            *e = (struct scrub_entry){.volume_id = v->id, .scrubbed_ms = old->scrubbed_ms, .report = old->report};
    }
    if (is_new && e != NULL && e->report.corrupt > 0) {
        scrub_entry_recheck(e);
        require_save_locked(&s->dirs[v->location_index]);
    }
    return e;
}

/* entry_locked() for a volume that has the entry `known`, perhaps in its former directory.  A running pass keeps that one in use.
 */
static const struct scrub_entry *follow_move_locked(struct scrub *s, struct scrub_entry *known, const struct volume_info *v)
{
    const struct scrub_entry *e = entry_locked(s, v);

    known->is_superseded = e != NULL && e != known && !known->running;
    return e;
}

/* ---- the scrub state files ---- */

static bool state_path(const struct scrub *s, uint32_t dir_index, char path[PATH_MAX])
{
    struct location_info info;

    store_location_info(s->deps.store, dir_index, &info);
    return !info.offline && snprintf(path, PATH_MAX, "%s/" SCRUB_STATE_NAME, info.dir) < PATH_MAX;
}

static bool is_being_scrubbed(const struct scrub_state *l)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (l->entries[i].running)
            return true;
    return false;
}

static void load(struct scrub *s, uint32_t dir_index)
{
    struct scrub_dir *f = &s->dirs[dir_index];
    struct scrub_state state = {0};
    char path[PATH_MAX], *file = NULL;
    size_t n = 0;
    int rc = state_path(s, dir_index, path) ? disk_read_file(path, SCRUB_STATE_BYTES_MAX, &file, &n) : DFS_ENOTFOUND;

    if (rc == 0)
        rc = scrub_state_decode(bytes_of(file, n), &state);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        log_warning("cannot use '%s': %s; all volumes there count as never scrubbed", path, dfs_err_text(rc));
    pthread_mutex_lock(&s->lock);
    if (!is_being_scrubbed(&f->state_table)) { /* a pass needs its entry until it ends */
        struct scrub_state former = f->state_table;

        f->state_table = state;
        f->has_file = rc == 0;
        state = former;
    }
    pthread_mutex_unlock(&s->lock);
    free(state.entries);
    free(file);
}

void scrub_report_saved(struct scrub *s, uint32_t dir_index)
{
    struct scrub_state *l = &s->dirs[dir_index].state_table;
    struct volume_info v;

    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < l->count; i++) {
        if (l->entries[i].report.corrupt == 0 || !store_volume_info(s->deps.store, l->entries[i].volume_id, &v))
            continue;
        const struct scrub_entry *e = follow_move_locked(s, &l->entries[i], &v);

        if (e != NULL)
            sets_report_scrub(s->deps.sets, v.id, &e->report);
    }
    pthread_mutex_unlock(&s->lock);
}

static int write_state(const struct scrub *s, uint32_t dir_index, const uint8_t *file, size_t n)
{
    char path[PATH_MAX];

    if (!state_path(s, dir_index, path))
        return DFS_EIO;
    return store_replace_file(s->deps.store, dir_index, path, bytes_of(file, n));
}

/* Makes all earlier changes durable. After a failure, the disk's task tries again. */
static int save(struct scrub *s, uint32_t dir_index)
{
    struct scrub_dir *f = &s->dirs[dir_index];
    size_t n = 0;
    int rc = 0;

    pthread_mutex_lock(&f->save_lock);
    pthread_mutex_lock(&s->lock);
    bool is_due = f->has_file && f->unsaved;
    uint8_t *file = is_due ? scrub_state_encode(&f->state_table, &n) : NULL;
    f->unsaved = false;
    pthread_mutex_unlock(&s->lock);
    if (is_due) {
        rc = file != NULL ? write_state(s, dir_index, file, n) : DFS_ENOMEM;
        f->saved_ms = clock_mono_ms();
    }
    if (rc != 0) {
        pthread_mutex_lock(&s->lock);
        f->unsaved = true;
        pthread_mutex_unlock(&s->lock);
    }
    pthread_mutex_unlock(&f->save_lock);
    free(file);
    return rc;
}

struct mark_search {
    struct scrub *scrub;
    uint32_t dir_index;
    const char *dir;
};

/* The mark does not say which records are damaged, so the volume counts as having one until a pass has counted them. */
static int take_damage_mark(const char *name, void *arg)
{
    const struct mark_search *m = arg;
    struct scrub_dir *f = &m->scrub->dirs[m->dir_index];
    const char *suffix = strrchr(name, '.');
    char path[PATH_MAX];

    if (suffix == NULL || strcmp(suffix, DAMAGE_MARK_SUFFIX) != 0)
        return 0;
    snprintf(path, sizeof path, "%.*s.dat", (int)(suffix - name), name);
    uint32_t volume_id = store_volume_of_file(bytes_str(path));

    if (volume_id == 0)
        return 0;
    pthread_mutex_lock(&m->scrub->lock);
    struct scrub_entry *e = scrub_state_entry(&f->state_table, volume_id);
    if (e != NULL) {
        e->report.corrupt = (uint32_t)max_u64(e->report.corrupt, 1);
        scrub_entry_recheck(e);
        require_save_locked(f);
    }
    pthread_mutex_unlock(&m->scrub->lock);
    snprintf(path, sizeof path, "%s/%s", m->dir, name);
    if (e != NULL && save(m->scrub, m->dir_index) == 0)
        (void)disk_unlink(path);
    return 0;
}

static void take_damage_marks(struct scrub *s, uint32_t dir_index)
{
    struct location_info info;

    store_location_info(s->deps.store, dir_index, &info);
    if (!info.offline)
        (void)disk_list(info.dir, take_damage_mark, &(struct mark_search){s, dir_index, info.dir});
}

/* ---- reasons for a pass ---- */

static bool order_pass(struct scrub *s, uint32_t volume_id, uint64_t within_ms)
{
    struct scrub_entry *e;
    struct volume_info v;

    if (!store_volume_info(s->deps.store, volume_id, &v))
        return false;
    pthread_mutex_lock(&s->lock);
    e = entry_locked(s, &v);
    if (e != NULL)
        due_within(&e->all_due_ms, within_ms);
    s->dirs[v.location_index].unsaved = true;
    pthread_mutex_unlock(&s->lock);
    return e != NULL;
}

bool scrub_soon(struct scrub *s, uint32_t volume_id)
{
    return order_pass(s, volume_id, 0);
}

static void add_corrupt_key(struct scrub_entry *e, uint64_t key)
{
    uint32_t bucket = digest_bucket_of(key);

    e->part.bits[bucket / 64] |= 1ull << bucket % 64; /* a partial pass also replaces the count, so it must cover this record */
    for (uint32_t i = 0; i < SCRUB_KEYS_REPORTED; i++) {
        if (e->report.corrupt_keys[i] == key)
            return;
        if (e->report.corrupt_keys[i] == 0) {
            e->report.corrupt_keys[i] = key;
            break;
        }
    }
    e->report.corrupt++;
}

int scrub_begin_corrupt_copy(struct scrub *s, uint32_t volume_id, uint64_t key)
{
    struct volume_info v;

    if (!store_volume_info(s->deps.store, volume_id, &v))
        return DFS_ENOVOLUME;
    pthread_mutex_lock(&s->lock);
    struct scrub_entry *e = entry_locked(s, &v);
    if (e != NULL) {
        e->copying++;
        add_corrupt_key(e, key);
        require_save_locked(&s->dirs[v.location_index]);
        sets_report_scrub(s->deps.sets, volume_id, &e->report);
    }
    pthread_mutex_unlock(&s->lock);
    if (e == NULL)
        return DFS_ENOMEM;
    int rc = save(s, v.location_index);
    if (rc != 0)
        scrub_end_corrupt_copy(s, volume_id);
    return rc;
}

/* The volume may have been moved or removed since the copy began, so every directory is searched. */
void scrub_end_corrupt_copy(struct scrub *s, uint32_t volume_id)
{
    pthread_mutex_lock(&s->lock);
    for (struct scrub_dir *f = s->dirs; f < s->dirs + ARRAY_LEN(s->dirs); f++) {
        if (scrub_state_find(&f->state_table, volume_id) == NULL)
            continue;
        struct scrub_entry *e = scrub_state_entry(&f->state_table, volume_id);

        if (e->copying > 0)
            e->copying--;
        e->has_copied = true;
        due_within(&e->all_due_ms, 0);
    }
    pthread_mutex_unlock(&s->lock);
}

static void on_touched(void *arg, uint32_t volume_id, bool written)
{
    struct scrub *s = arg;

    if (written && open_files_are_cached(s->deps.store, volume_id))
        return; /* the server closes these files itself */
    if (written || store_files_changed(s->deps.store, volume_id))
        (void)order_pass(s, volume_id, TOUCHED_DELAY_MS);
}

static void take_suspects(struct scrub *s, uint32_t dir_index)
{
    struct scrub_dir *f = &s->dirs[dir_index];
    uint64_t suspicions = store_bad_read_count(s->deps.store, dir_index);

    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; suspicions != f->suspicions && i < f->state_table.count; i++) {
        struct scrub_entry *e = &f->state_table.entries[i];

        if (!e->is_superseded && store_take_suspects(s->deps.store, e->volume_id, &e->part)) {
            due_within(&e->part_due_ms, 0);
            f->unsaved = true;
        }
    }
    f->suspicions = suspicions;
    pthread_mutex_unlock(&s->lock);
}

static uint64_t peers_fingerprint(const struct scrub *s, uint32_t volume_id)
{
    struct set_view set;

    sets_view(s->deps.sets, volume_id, &set);
    return rand_mix64((uint64_t)set.generation << 32 | set.stopped) ^ set.full;
}

/* A peer that has returned may have the record, and one that has gone may have had the last intact copy. */
static void retry_with_other_peers(struct scrub *s, uint32_t dir_index)
{
    struct scrub_state *l = &s->dirs[dir_index].state_table;

    pthread_mutex_lock(&s->lock);
    for (struct scrub_entry *e = l->entries; e < l->entries + l->count; e++) {
        if (e->report.corrupt == 0 || !e->has_asked_peers || e->running || e->peers_seen == peers_fingerprint(s, e->volume_id))
            continue;
        e->has_asked_peers = false;
        e->setbacks = 0;
        due_within(e->all_due_ms != 0 && e->part_due_ms == 0 ? &e->all_due_ms : &e->part_due_ms, 0);
    }
    pthread_mutex_unlock(&s->lock);
}

/* A file that changed without growing was modified by another process, and so may be one that changed since the last stop. */
static void judge_file(const struct scrub *s, struct scrub_entry *e, const struct volume_info *v, uint64_t changed_ns)
{
    uint64_t new_delay_ms = min_u64(NEW_DELAY_MS, s->period_ms);

    if (e->scrubbed_ms != 0) {
        if (changed_ns != e->changed_ns && (e->dat_bytes == 0 || e->dat_bytes == v->dat_bytes))
            due_within(&e->all_due_ms, TOUCHED_DELAY_MS);
        else if (e->dat_bytes != 0 && e->revision != v->compact_revision)
            due_within(&e->all_due_ms, new_delay_ms); /* a vacuum has made a new file */
        return;
    }
    if (e->first_seen_ms == 0)
        e->first_seen_ms = clock_mono_ms();
    if (v->dat_bytes > e->dat_bytes + GROWING_BYTES && e->all_due_ms > clock_mono_ms() + TOUCHED_DELAY_MS)
        e->all_due_ms = 0;
    due_within(&e->all_due_ms, new_delay_ms);
}

/* `own` means that the server itself made all changes since the last review. */
static void review_volume(struct scrub *s, const struct volume_info *v, bool own)
{
    uint64_t changed_ns = store_volume_changed_ns(s->deps.store, v->id);
    bool changed_by_others = !own && store_files_changed(s->deps.store, v->id);
    struct scrub_entry *e;

    pthread_mutex_lock(&s->lock);
    e = entry_locked(s, v);
    if (e != NULL && (!own || e->dat_bytes != 0)) {
        e->scrubbed_ms = min_u64(e->scrubbed_ms, wall_ms()); /* the clock may have been set back */
        e->report.scrubbed_s = e->scrubbed_ms / 1000;
        if (!own && s->period_ms != 0)
            judge_file(s, e, v, changed_ns);
        if (changed_by_others && s->period_ms != 0 && e->report.corrupt == 0)
            due_within(&e->all_due_ms, TOUCHED_DELAY_MS);
        if (e->dat_bytes == 0 && (e->report.scrubbed_s != 0 || e->report.corrupt > 0))
            sets_report_scrub(s->deps.sets, v->id, &e->report);
        s->dirs[v->location_index].unsaved |= e->changed_ns != changed_ns;
        e->changed_ns = changed_ns;
        e->dat_bytes = v->dat_bytes;
        e->revision = v->compact_revision;
    }
    pthread_mutex_unlock(&s->lock);
}

/* Copies the entries of moved volumes to their new directories, and saves those that have gained corruption. */
static void hand_over_moved(struct scrub *s, uint32_t dir_index, bool is_saved[STORE_LOCATIONS_MAX])
{
    struct scrub_state *l = &s->dirs[dir_index].state_table;
    struct volume_info v;
    bool has_gained_corruption[STORE_LOCATIONS_MAX] = {false};

    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < l->count; i++) {
        if (!store_volume_info(s->deps.store, l->entries[i].volume_id, &v) || v.location_index == dir_index)
            continue;
        (void)follow_move_locked(s, &l->entries[i], &v);
        if (l->entries[i].running)
            s->dirs[dir_index].reviewed_ms = 0; /* the next step looks again */
        has_gained_corruption[v.location_index] |= l->entries[i].report.corrupt > 0;
    }
    pthread_mutex_unlock(&s->lock);
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        is_saved[i] = has_gained_corruption[i] && save(s, i) == 0;
}

/* The ids in the names of the files in all directories. */
struct listed_ids {
    uint64_t *v; /* ascending, each once */
    uint32_t count, cap;
};

static bool has_id(const struct listed_ids *ids, uint32_t id)
{
    uint32_t at = lower_bound_u64(ids->v, sizeof *ids->v, ids->count, id);

    return at < ids->count && ids->v[at] == id;
}

static int add_id(const char *name, void *arg)
{
    struct listed_ids *ids = arg;
    uint32_t id = store_volume_of_file(bytes_str(name));

    if (has_id(ids, id))
        return 0;
    if (!ARRAY_RESERVE(ids->v, ids->cap, ids->count + 1))
        return DFS_ENOMEM;
    uint32_t at = lower_bound_u64(ids->v, sizeof *ids->v, ids->count, id);

    ARRAY_INSERT(ids->v, ids->count, at, id);
    return 0;
}

/* Returns false if a directory cannot be listed. */
static bool list_ids(const struct scrub *s, struct listed_ids *ids)
{
    for (uint32_t i = 0; i < store_location_count(s->deps.store); i++) {
        struct location_info info;

        store_location_info(s->deps.store, i, &info);
        if (!info.released && (info.offline || disk_list(info.dir, add_id, ids) != 0))
            return false;
    }
    return true;
}

/* Returns the lowest id above `after` of a volume that has corrupt records and is not in the store, or 0. */
static uint32_t next_absent_corrupt(struct scrub *s, const struct scrub_state *l, uint32_t after)
{
    uint32_t id = 0;

    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < l->count && id == 0; i++) {
        const struct scrub_entry *e = &l->entries[i];

        if (e->volume_id > after && e->report.corrupt > 0 && !store_volume_facts(s->deps.store, e->volume_id, NULL))
            id = e->volume_id;
    }
    pthread_mutex_unlock(&s->lock);
    return id;
}

/* The corruption of a volume stays known for as long as its files may be mounted again. */
static void note_unmounted(struct scrub *s, uint32_t dir_index)
{
    struct scrub_state *l = &s->dirs[dir_index].state_table;
    struct listed_ids ids = {0};
    uint32_t id = next_absent_corrupt(s, l, 0);
    bool is_complete = id != 0 && list_ids(s, &ids);

    for (; id != 0; id = next_absent_corrupt(s, l, id)) {
        pthread_mutex_lock(&s->lock);
        if (scrub_state_find(l, id) != NULL)
            scrub_state_entry(l, id)->is_unmounted = !is_complete || has_id(&ids, id);
        pthread_mutex_unlock(&s->lock);
    }
    free(ids.v);
}

/* The old directory of a moved volume keeps its corruption until the new one has saved it. */
static bool is_needed_locked(const struct scrub *s, uint32_t dir_index, const struct scrub_entry *e,
                             const bool is_saved[STORE_LOCATIONS_MAX])
{
    struct volume_info v;

    if (e->running)
        return true;
    if (!store_volume_info(s->deps.store, e->volume_id, &v))
        return e->is_unmounted;
    if (v.location_index == dir_index || !e->is_superseded)
        return true;
    return e->report.corrupt > 0 && !is_saved[v.location_index];
}

static void forget_gone(struct scrub *s, uint32_t dir_index)
{
    struct scrub_state *l = &s->dirs[dir_index].state_table;
    bool is_saved[STORE_LOCATIONS_MAX];
    uint32_t kept = 0;

    note_unmounted(s, dir_index);
    hand_over_moved(s, dir_index, is_saved);
    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < l->count; i++)
        if (is_needed_locked(s, dir_index, &l->entries[i], is_saved))
            l->entries[kept++] = l->entries[i];
        else if (l->entries[i].report.corrupt > 0)
            s->dirs[dir_index].unsaved = true;
    l->count = kept;
    pthread_mutex_unlock(&s->lock);
}

static void review(struct scrub *s, uint32_t dir_index, bool own)
{
    struct volume_info *all;
    uint32_t count;

    if (store_snapshot(s->deps.store, &all, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        if (all[i].location_index == dir_index)
            review_volume(s, &all[i], own);
    free(all);
}

static void tend(struct scrub *s, uint32_t dir_index)
{
    struct scrub_dir *f = &s->dirs[dir_index];
    uint64_t now_ms = clock_mono_ms();
    struct location_info info;

    store_location_info(s->deps.store, dir_index, &info);
    if (info.state == DIR_JOINING) /* its volumes are not listed yet, and their entries would be forgotten */
        return;
    if (f->reviewed_ms == 0 || info.volumes != f->volumes || now_ms - f->reviewed_ms >= REVIEW_MS) {
        f->reviewed_ms = now_ms;
        f->volumes = info.volumes;
        f->suspicions = 0;
        forget_gone(s, dir_index);
        review(s, dir_index, false);
    }
    take_suspects(s, dir_index);
    retry_with_other_peers(s, dir_index);
    if (now_ms - f->saved_ms >= SAVE_MS)
        (void)save(s, dir_index);
}

/* ---- a pass ---- */

struct pass_state {
    struct scrub_job job;
    struct scrub_part part; /* the part that was due */
    uint64_t began_ms, began_wall_ms;
};

/* Clears the due marks, so that later events cause another pass. DFS_EBUSY: a pass is already running. */
static int begin_pass(struct scrub *s, struct pass_state *t)
{
    struct scrub_entry *e;
    int rc;

    pthread_mutex_lock(&s->lock);
    e = entry_locked(s, &t->job.volume);
    rc = e == NULL ? DFS_ENOMEM : e->running ? DFS_EBUSY : 0;
    if (rc == 0) {
        e->running = true;
        e->has_copied = false;
        e->peers_seen = peers_fingerprint(s, e->volume_id);
        t->job.quiet = t->job.pass.part != NULL && e->setbacks > 0 && e->report.corrupt > 0;
        t->part = e->part;
        e->part = (struct scrub_part){{0}};
        e->part_due_ms = 0;
        if (t->job.pass.part == NULL)
            e->all_due_ms = 0;
    }
    pthread_mutex_unlock(&s->lock);
    t->began_ms = clock_mono_ms();
    t->began_wall_ms = wall_ms();
    return rc;
}

static void plan_retry(struct scrub_entry *e, const struct pass_state *t, int rc)
{
    const struct scrub_pass *pass = &t->job.pass;
    bool was_all = pass->part == NULL, all = rc != 0 ? was_all : pass->needs_all;
    uint64_t pause_ms = backoff_ms(retries, ++e->setbacks);

    if (rc == 0 && all == was_all)
        pause_ms += RETRY_PAUSE_FACTOR * (clock_mono_ms() - t->began_ms);
    for (size_t i = 0; i < ARRAY_LEN(e->part.bits); i++)
        e->part.bits[i] |= rc != 0 ? t->part.bits[i] : pass->left.bits[i];
    due_within(all ? &e->all_due_ms : &e->part_due_ms, pause_ms);
}

/* A pass may have missed a corrupt record that was copied meanwhile, and then only adds to the report. Returns whether the report
 * has changed. */
static bool note_corruption(struct scrub_entry *e, const struct scrub_job *j)
{
    struct scrub_report old = e->report;

    if (e->copying > 0 || e->has_copied) {
        for (uint32_t i = 0; i < j->key_count; i++)
            add_corrupt_key(e, j->keys[i]);
        e->report.corrupt = (uint32_t)max_u64(e->report.corrupt, j->order->corrupt);
        memset(&e->part, 0xff, sizeof e->part); /* the next pass must cover all that the report counts */
    } else {
        e->report.corrupt = j->order->corrupt;
        memcpy(e->report.corrupt_keys, j->keys, sizeof j->keys);
    }
    e->has_asked_peers = true;
    e->lost_count = j->pass.lost_count;
    e->lost_key = j->pass.lost_key;
    return e->report.corrupt != old.corrupt || memcmp(e->report.corrupt_keys, old.corrupt_keys, sizeof old.corrupt_keys) != 0;
}

static void note_outcome_locked(struct scrub *s, struct scrub_entry *e, const struct pass_state *t)
{
    if (t->job.pass.part != NULL)
        return;
    if (e->scrubbed_ms == 0 && e->all_due_ms > clock_mono_ms() + TOUCHED_DELAY_MS)
        e->all_due_ms = 0; /* a review has meanwhile scheduled it as a new volume */
    e->scrubbed_ms = t->began_wall_ms;
    e->report.scrubbed_s = e->scrubbed_ms / 1000;
    s->dirs[t->job.volume.location_index].has_file = true;
    s->last_s = clock_wall_s();
    s->passes++;
    s->faulty_passes += e->report.corrupt > 0;
}

static void end_pass(struct scrub *s, const struct pass_state *t, int rc)
{
    const struct scrub_job *j = &t->job;
    bool must_save = false;
    struct scrub_entry *e;

    if (j->order->repaired > 0)
        review_volume(s, &j->volume, true);
    pthread_mutex_lock(&s->lock);
    e = entry_locked(s, &j->volume);
    CHECK(e != NULL && e->running);
    e->running = false;
    e->report.repaired += j->order->repaired;
    s->repaired += j->order->repaired;
    s->read_bytes += j->read_bytes;
    s->dirs[j->volume.location_index].unsaved = true;
    if (rc == 0) {
        must_save = note_corruption(e, j);
        note_outcome_locked(s, e, t);
    } else if (j->pass.part == NULL && (rc == DFS_EIO || rc == DFS_EUNAVAILABLE)) {
        e->failed_ms = t->began_wall_ms;
    }
    if (rc != 0 || j->order->corrupt > 0 || j->pass.needs_all)
        plan_retry(e, t, rc);
    else
        e->setbacks = 0;
    if (must_save)
        require_save_locked(&s->dirs[j->volume.location_index]);
    sets_report_scrub(s->deps.sets, j->volume.id, &e->report);
    pthread_mutex_unlock(&s->lock);
    if (must_save)
        (void)save(s, j->volume.location_index);
}

static int run_pass(struct scrub *s, struct scrub_order *order, bool all)
{
    struct pass_state t = {.job = {.deps = &s->deps, .order = order, .pass.part = all ? NULL : &t.part}};
    int rc;

    order->corrupt = order->repaired = 0;
    if (!store_volume_info(s->deps.store, order->volume_id, &t.job.volume))
        return DFS_ENOVOLUME;
    if (order->index_only)
        return scrub_volume(&t.job);
    review_volume(s, &t.job.volume, false);
    while ((rc = begin_pass(s, &t)) == DFS_EBUSY && (order->cancelled == NULL || !order->cancelled(order->arg)))
        clock_sleep_ms(PASS_POLL_MS);
    if (rc != 0)
        return rc == DFS_EBUSY ? DFS_ECANCELLED : rc;
    rc = scrub_volume(&t.job);
    end_pass(s, &t, rc);
    return rc;
}

int scrub_now(struct scrub *s, struct scrub_order *order)
{
    return run_pass(s, order, !order->index_only);
}

/* ---- choosing the next volume ---- */

struct pick {
    uint64_t now_ms;
    const struct scrub_entry *part, *all; /* entries that are due */
    struct scrub_schedule schedule;
};

/* Nothing relies on a replica that is being backfilled, or is about to be retired. */
static bool is_in_use(const struct scrub *s, const struct scrub_entry *e)
{
    struct set_view set;

    sets_view(s->deps.sets, e->volume_id, &set);
    return set.role != SET_BACKFILLING && set.role != SET_OUTSIDE;
}

/* The latest due time wins, so that a modified volume does not wait until a whole disk of new volumes has been read. */
static void consider(struct pick *p, const struct scrub_entry *e)
{
    if (e->part_due_ms != 0 && e->part_due_ms <= p->now_ms)
        p->part = e;
    if (e->all_due_ms != 0 && e->all_due_ms <= p->now_ms && (p->all == NULL || e->all_due_ms > p->all->all_due_ms))
        p->all = e;
    if (e->all_due_ms == 0 && e->scrubbed_ms != 0)
        scrub_schedule_see(&p->schedule, e);
}

/* Returns the id of the volume to scrub next, or 0. */
static uint32_t pick_locked(const struct scrub *s, uint32_t disk, bool *all)
{
    struct pick p = {.now_ms = clock_mono_ms()};

    for (uint32_t dir_index = 0; dir_index < store_location_count(s->deps.store); dir_index++) {
        const struct scrub_state *l = &s->dirs[dir_index].state_table;

        for (uint32_t i = 0; i < l->count && store_disk_of(s->deps.store, dir_index) == disk; i++)
            if (!l->entries[i].running && is_in_use(s, &l->entries[i]) && !l->entries[i].is_superseded &&
                !l->entries[i].is_unmounted)
                consider(&p, &l->entries[i]);
    }
    if (p.all == NULL && scrub_schedule_is_due(&p.schedule, s->period_ms, wall_ms()))
        p.all = p.schedule.oldest;
    *all = p.part == NULL;
    return p.part != NULL ? p.part->volume_id : p.all != NULL ? p.all->volume_id : 0;
}

static uint32_t step(void *arg, uint32_t disk)
{
    struct scrub *s = arg;
    struct scrub_order order = {0};
    bool all;
    int rc;

    if (store_loading(s->deps.store) || atomic_load(&s->deps.node->stopping))
        return LOOK_MS;
    dir_watch_take(s->watch_fd, on_touched, s);
    for (uint32_t dir_index = 0; dir_index < store_location_count(s->deps.store); dir_index++)
        if (store_disk_of(s->deps.store, dir_index) == disk)
            tend(s, dir_index);
    pthread_mutex_lock(&s->lock);
    order.volume_id = pick_locked(s, disk, &all);
    pthread_mutex_unlock(&s->lock);
    rc = order.volume_id != 0 ? run_pass(s, &order, all) : DFS_ENOVOLUME;
    return s->deps.scrub_shards(s->deps.shards_arg, disk, s->period_ms) || rc == 0 ? PASS_GAP_MS : LOOK_MS;
}

/* ---- status and metrics ---- */

void scrub_follow(struct scrub *s, const struct volume_info *v, uint64_t since_ms, struct scrub_progress *p)
{
    struct scrub_entry *e;

    pthread_mutex_lock(&s->lock);
    e = entry_locked(s, v);
    if (e != NULL && is_in_use(s, e)) {
        bool has_passed = e->scrubbed_ms >= since_ms, has_failed = !has_passed && e->failed_ms >= since_ms;

        p->volumes++;
        p->bytes += v->dat_bytes;
        p->unreadable += has_failed;
        p->corrupt += has_passed ? e->report.corrupt : 0;
        p->repaired += e->report.repaired;
        if (p->faulty_id == 0 && (has_failed || (has_passed && e->report.corrupt > 0)))
            p->faulty_id = v->id;
        if (!has_passed && !has_failed) {
            p->volumes_left++;
            p->bytes_left += v->dat_bytes;
            if (!e->running)
                due_within(&e->all_due_ms, 0);
        }
    }
    pthread_mutex_unlock(&s->lock);
}

static void put_entry(struct jsonw *w, const struct scrub_entry *e)
{
    jsonw_object(w);
    jsonw_put_u64(w, "Id", e->volume_id);
    jsonw_put_u64(w, "ScrubbedAtSecond", e->report.scrubbed_s);
    jsonw_put_bool(w, "Due", e->all_due_ms != 0 || e->part_due_ms != 0);
    jsonw_put_bool(w, "Running", e->running);
    jsonw_put_u64(w, "Mended", e->report.repaired);
    jsonw_put_u64(w, "Corrupt", e->report.corrupt);
    jsonw_put_array(w, "CorruptKeys");
    for (uint32_t i = 0; i < SCRUB_KEYS_REPORTED && e->report.corrupt_keys[i] != 0; i++) {
        char key[2 * sizeof(uint64_t) + 1];

        (void)snprintf(key, sizeof key, "%" PRIx64, e->report.corrupt_keys[i]);
        jsonw_string(w, bytes_str(key));
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void scrub_status(struct scrub *s, struct jsonw *w)
{
    pthread_mutex_lock(&s->lock);
    jsonw_put_object(w, "Scrub");
    jsonw_put_double(w, "Days", s->days);
    jsonw_put_u64(w, "Passes", s->passes);
    jsonw_put_u64(w, "ReadBytes", s->read_bytes);
    jsonw_put_array(w, "Copies");
    for (const struct scrub_dir *f = s->dirs; f < s->dirs + ARRAY_LEN(s->dirs); f++)
        for (uint32_t i = 0; i < f->state_table.count; i++)
            if (!f->state_table.entries[i].is_superseded)
                put_entry(w, &f->state_table.entries[i]);
    jsonw_array_end(w);
    jsonw_object_end(w);
    pthread_mutex_unlock(&s->lock);
}

/* While a replica has in-sync peers, only a pass that has asked them shows that a record is lost. */
static void add_faults(const struct scrub *s, const struct scrub_entry *e, struct scrub_faults *all)
{
    uint64_t count = e->report.corrupt, key = e->report.corrupt_keys[0];
    struct set_view set;

    if (count == 0)
        return;
    sets_view(s->deps.sets, e->volume_id, &set);
    if (set.full > 0) {
        count = e->has_asked_peers && is_in_use(s, e) ? min_u64(count, e->lost_count) : 0;
        key = e->lost_key;
    }
    if (count > 0 && all->key == 0) {
        all->volume_id = e->volume_id;
        all->key = key;
    }
    if (count < e->report.corrupt)
        all->covered_volume_id = e->volume_id;
    all->count += count;
    all->covered_count += e->report.corrupt - count;
}

struct scrub_faults scrub_faults(struct scrub *s)
{
    struct scrub_faults all = {0};

    pthread_mutex_lock(&s->lock);
    for (const struct scrub_dir *f = s->dirs; f < s->dirs + ARRAY_LEN(s->dirs); f++)
        for (uint32_t i = 0; i < f->state_table.count; i++)
            if (!f->state_table.entries[i].is_superseded)
                add_faults(s, &f->state_table.entries[i], &all);
    pthread_mutex_unlock(&s->lock);
    return all;
}

struct scrub_faults scrub_faults_of(struct scrub *s, const struct volume_info *v)
{
    struct scrub_faults faults = {0};

    pthread_mutex_lock(&s->lock);
    const struct scrub_entry *e = scrub_state_find(&s->dirs[v->location_index].state_table, v->id);
    if (e != NULL)
        add_faults(s, e, &faults);
    pthread_mutex_unlock(&s->lock);
    return faults;
}

/* The time since the last pass began, or since the volume was first seen. */
static uint64_t unverified_ms(const struct scrub_entry *e, uint64_t now_ms, uint64_t now_wall_ms)
{
    if (e->scrubbed_ms != 0)
        return now_wall_ms - min_u64(now_wall_ms, e->scrubbed_ms);
    return e->first_seen_ms != 0 ? now_ms - min_u64(now_ms, e->first_seen_ms) : 0;
}

static bool is_overdue(const struct scrub *s, const struct scrub_entry *e, uint64_t now_ms, uint64_t now_wall_ms)
{
    bool is_postponed = e->scrubbed_ms == 0 && e->setbacks == 0 && e->all_due_ms > now_ms; /* it is new, and still grows */

    if (s->period_ms == 0 || unverified_ms(e, now_ms, now_wall_ms) <= s->period_ms || is_postponed)
        return false;
    return !e->is_superseded && !e->is_unmounted && is_in_use(s, e);
}

struct scrub_delay scrub_delay(struct scrub *s)
{
    struct scrub_delay delay = {.period_ms = s->period_ms};
    uint64_t now_ms = clock_mono_ms(), now_wall_ms = wall_ms();

    pthread_mutex_lock(&s->lock);
    for (const struct scrub_dir *f = s->dirs; f < s->dirs + ARRAY_LEN(s->dirs); f++)
        for (uint32_t i = 0; i < f->state_table.count; i++) {
            struct scrub_entry *e = &f->state_table.entries[i];

            if (!is_overdue(s, e, now_ms, now_wall_ms))
                e->overdue_ms = 0;
            else if (e->overdue_ms == 0)
                e->overdue_ms = now_ms;
            uint64_t late_ms = e->overdue_ms != 0 ? now_ms - min_u64(now_ms, e->overdue_ms) : 0;

            if (late_ms <= max_u64(delay.period_ms / 10, LATE_MIN_MS))
                continue;
            delay.volumes++;
            delay.longest_ms = max_u64(delay.longest_ms, late_ms);
        }
    pthread_mutex_unlock(&s->lock);
    return delay;
}

void scrub_metrics(struct scrub *s, struct text_buffer *out)
{
    uint64_t corrupt = 0, lagging = 0, now_ms = wall_ms();
    struct metric_family family;

    pthread_mutex_lock(&s->lock);
    for (const struct scrub_dir *f = s->dirs; f < s->dirs + ARRAY_LEN(s->dirs); f++)
        for (uint32_t i = 0; i < f->state_table.count; i++) {
            if (f->state_table.entries[i].is_superseded)
                continue;
            corrupt += f->state_table.entries[i].report.corrupt;
            lagging += s->period_ms != 0 && f->state_table.entries[i].scrubbed_ms + s->period_ms < now_ms;
        }
    family = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_scrub_last_time_seconds", "Unix time of the last scrub.");
    metric_put(family, LABELS("mode", "FULL"), s->last_s);
    family = metric_family(out, METRIC_COUNTER, "SeaweedFS_volumeServer_scrub_volume_failures", "Scrubs that left errors.");
    metric_put(family, LABELS("mode", "FULL"), s->faulty_passes);
    metric_put_counter(out, "dfs_volume_scrub_read_bytes_total", "Bytes scrubbed or fetched from peer replicas.", s->read_bytes);
    metric_put_counter(out, "dfs_volume_scrub_mended_total", "Corrupt records that were repaired.", s->repaired);
    metric_put_gauge(out, "dfs_volume_scrub_corrupt", "Corrupt records that could not be repaired yet.", corrupt);
    metric_put_gauge(out, "dfs_volume_scrub_unread_volumes", "Volumes that were not scrubbed within -scrubDays.", lagging);
    pthread_mutex_unlock(&s->lock);
}

/* ---- lifecycle ---- */

void scrub_set_days(struct scrub *s, double days)
{
    s->days = days;
    s->period_ms = days > 0 ? (uint64_t)(days * 86400e3) + 1 : 0;
    if (days > 0 && s->watch_fd == -1)
        s->watch_fd = dir_watch_open(s->deps.store);
}

int scrub_new(const struct scrub_deps *deps, struct scrub **out)
{
    uint32_t count = store_location_count(deps->store);
    struct scrub *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->deps = *deps;
    s->watch_fd = -1;
    scrub_set_days(s, deps->node->o.scrub_days);
    pthread_mutex_init(&s->lock, NULL);
    for (size_t i = 0; i < ARRAY_LEN(s->dirs); i++)
        pthread_mutex_init(&s->dirs[i].save_lock, NULL);
    for (uint32_t i = 0; i < count; i++) {
        load(s, i);
        take_damage_marks(s, i);
    }
    for (uint32_t i = 0; i < count; i++)
        scrub_report_saved(s, i);
    *out = s;
    return 0;
}

int scrub_start(struct scrub *s)
{
    return tasks_repeat(sets_tasks(s->deps.sets), TASK_SCRUB, s->deps.store, step, s);
}

int scrub_add_dir(struct scrub *s, uint32_t dir_index)
{
    load(s, dir_index);
    take_damage_marks(s, dir_index);
    dir_watch_add(s->watch_fd, s->deps.store, dir_index);
    return scrub_start(s);
}

void scrub_stop(struct scrub *s)
{
    if (s == NULL)
        return;
    tasks_stop(sets_tasks(s->deps.sets), TASK_BIT(TASK_SCRUB));
    for (uint32_t i = 0; i < store_location_count(s->deps.store); i++)
        take_suspects(s, i); /* their passes are due after the next start */
    dir_watch_take(s->watch_fd, on_touched, s);
}

void scrub_free(struct scrub *s)
{
    if (s == NULL)
        return;
    for (uint32_t i = 0; i < store_location_count(s->deps.store); i++) {
        if (s->dirs[i].has_file)
            review(s, i, true); /* closing has changed the files */
        (void)save(s, i);
    }
    for (size_t i = 0; i < ARRAY_LEN(s->dirs); i++) { /* only now, because a review reads the entries of other directories */
        free(s->dirs[i].state_table.entries);
        pthread_mutex_destroy(&s->dirs[i].save_lock);
    }
    dir_watch_close(s->watch_fd);
    pthread_mutex_destroy(&s->lock);
    free(s);
}
