/* Keeps the table of the shards in a data directory, and answers lookups from it. */
#include "volume/engine/location/shard_dir.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/erasure/stub.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/file_cache.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"

/* A retired shard is served until it has not been asked for during this time. */
#define LINGER_MS (15 * 60000u)
/* A loan ends this long after its last write, because an old shard that the masters do not know is never retired. */
#define LOAN_MS (60 * 60000u)

/* ---- the directory ---- */

struct shard_dir *shard_dir_at(struct store *s, uint32_t dir_index)
{
    struct disk_location *loc = dir_index < s->location_count ? s->locations[dir_index] : NULL;

    return loc != NULL && !disk_location_is_released(loc) ? loc->shards : NULL;
}

const char *shard_dir_path(const struct shard_dir *d, char out[SHARD_PATH_MAX])
{
    (void)snprintf(out, SHARD_PATH_MAX, "%s/" SHARD_DIRECTORY, d->loc->dir);
    return out;
}

const char *shard_path(const struct shard_dir *d, uint64_t set_id, uint32_t index, const char *suffix, char out[SHARD_PATH_MAX])
{
    char name[SHARD_NAME_MAX];

    (void)snprintf(out, SHARD_PATH_MAX, "%s/" SHARD_DIRECTORY "/%s%s", d->loc->dir, shard_name_format(set_id, index, name), suffix);
    return out;
}

int shard_dir_create(struct shard_dir *d)
{
    char path[SHARD_PATH_MAX];
    int rc = disk_location_verify(d->loc);

    if (rc == 0)
        rc = disk_mkdir(shard_dir_path(d, path));
    return rc == 0 ? disk_sync_folder(d->loc->dir) : rc;
}

int shard_dir_check(const struct shard_dir *d)
{
    return disk_location_is_released(d->loc) || disk_monitor_hangs(d->loc->monitor) ? DFS_EUNAVAILABLE : 0;
}

void shard_dir_changed(struct shard_dir *d)
{
    atomic_fetch_add(&d->loc->store->shards_version, 1);
    shared_changed(d->loc->shared);
}

uint64_t shard_dir_stored_bytes(struct shard_dir *d)
{
    uint64_t bytes = 0;

    pthread_mutex_lock(&d->lock);
    for (uint32_t i = 0; i < d->count; i++)
        bytes += d->table[i]->file_bytes;
    pthread_mutex_unlock(&d->lock);
    return bytes;
}

/* ---- the reserve ---- */

uint64_t shard_dir_reserve_bytes(const struct disk_location *loc)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct shard_dir *d = shard_dir_at(loc->store, i);

        if (d == NULL || !location_shares_space(d->loc, loc))
            continue;
        uint64_t largest_bytes = d->largest_shard_bytes;

        bytes += largest_bytes - min_u64(largest_bytes, d->loan.bytes) + d->reencode_bytes;
    }
    return bytes;
}

void shard_dir_borrow(struct shard_dir *d, uint64_t set_id, uint32_t volume_id, uint64_t bytes)
{
    struct reserve_loan *loan = &d->loan;

    pthread_mutex_lock(&d->lock);
    for (uint32_t i = 0; i < d->count && loan->new_set_id == 0; i++) {
        const struct stored_shard *f = d->table[i];

        if (f->state != SHARD_FILE_WHOLE || f->manifest.volume_id != volume_id || f->set_id == set_id)
            continue;
        loan->new_set_id = set_id;
        loan->old_set_id = f->set_id;
        loan->limit_bytes = f->file_bytes;
    }
    if (loan->new_set_id == set_id) {
        loan->bytes = min_u64(loan->bytes + bytes, loan->limit_bytes);
        loan->written_ms = clock_mono_ms();
    }
    pthread_mutex_unlock(&d->lock);
}

void shard_dir_repay_locked(struct shard_dir *d, uint64_t set_id)
{
    if (set_id != d->loan.new_set_id && set_id != d->loan.old_set_id)
        return;
    d->loan.new_set_id = d->loan.old_set_id = 0;
    d->loan.bytes = 0;
}

/* ---- the table ---- */

void stored_shard_free(struct stored_shard *f)
{
    if (f == NULL)
        return;
    disk_close(&f->fd);
    free(f->bad);
    free(f);
}

static bool has_name(const struct stored_shard *f, uint64_t set_id, uint32_t index)
{
    return f->set_id == set_id && f->index == index;
}

static int order_by_name(const void *key, const void *element)
{
    const struct shard_place *place = key;
    const struct stored_shard *f = *(struct stored_shard *const *)element;

    return place->set_id != f->set_id ? order_by_u64(&place->set_id, &f->set_id)
                                      : (place->index > f->index) - (place->index < f->index);
}

static uint32_t position(const struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    return (uint32_t)lower_bound(&(struct shard_place){set_id, index, 0}, d->table, d->count, sizeof(struct stored_shard *),
                                 order_by_name);
}

struct stored_shard *shard_dir_find(struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    uint32_t at = position(d, set_id, index);

    return at < d->count && has_name(d->table[at], set_id, index) ? d->table[at] : NULL;
}

static void remove_locked(struct shard_dir *d, struct stored_shard *f, bool lingers)
{
    uint32_t at = position(d, f->set_id, f->index);

    CHECK(f->listed && d->table[at] == f);
    shard_dir_repay_locked(d, f->set_id);
    ARRAY_REMOVE(d->table, d->count, at);
    f->listed = false;
    f->lingers = lingers && f->state == SHARD_FILE_WHOLE;
    f->used_ms = clock_mono_ms();
    LIST_INSERT_HEAD(&d->retired, f, link);
}

int shard_dir_add(struct shard_dir *d, struct stored_shard *f)
{
    struct stored_shard *former = shard_dir_find(d, f->set_id, f->index);

    d->used = true;
    pthread_mutex_lock(&d->lock);
    if (former != NULL)
        remove_locked(d, former, false);
    bool added = ARRAY_RESERVE(d->table, d->cap, d->count + 1);
    if (added) {
        uint32_t at = position(d, f->set_id, f->index);

        ARRAY_INSERT(d->table, d->count, at, f);
        f->listed = true;
        if (f->has_manifest)
            d->largest_shard_bytes = max_u64(d->largest_shard_bytes, shard_file_bytes(&f->manifest.geometry));
    }
    pthread_mutex_unlock(&d->lock);
    if (!added) {
        stored_shard_free(f);
        return DFS_ENOMEM;
    }
    shard_dir_changed(d);
    return 0;
}

void shard_dir_remove(struct shard_dir *d, struct stored_shard *f, bool lingers)
{
    pthread_mutex_lock(&d->lock);
    remove_locked(d, f, lingers);
    pthread_mutex_unlock(&d->lock);
    shard_dir_changed(d);
}

void stored_shard_set_fault(struct stored_shard *f, enum shard_file_state state, const char *fault)
{
    char path[SHARD_PATH_MAX];

    pthread_mutex_lock(&f->dir->lock);
    bool is_news = f->listed && f->state == SHARD_FILE_WHOLE;

    f->state = state;
    f->fault = fault;
    pthread_mutex_unlock(&f->dir->lock);
    if (!is_news)
        return;
    log_error("'%s' %s, and is not served", shard_path(f->dir, f->set_id, f->index, "", path), fault);
    shard_dir_changed(f->dir);
}

/* An open file keeps its space, so it is closed at once if the trash has evicted it, or if the disk is low on space. */
static bool is_wanted(const struct stored_shard *f)
{
    uint64_t used_ms = f->used_ms;
    struct stat st;

    if (!f->lingers || disk_location_is_released(f->dir->loc) || clock_mono_ms() - used_ms >= LINGER_MS)
        return false;
    if (file_cache_is_handle(f->fd) && file_cache_keeps_too_many())
        return false;
    return f->in_trash ? disk_fstat(f->fd, &st) != 0 || st.st_nlink > 0 : !f->dir->loc->low_space;
}

static void measure_largest(struct shard_dir *d)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < d->count; i++)
        if (d->table[i]->has_manifest)
            bytes = max_u64(bytes, shard_file_bytes(&d->table[i]->manifest.geometry));
    d->largest_shard_bytes = bytes;
}

void shard_dir_sweep(struct shard_dir *d)
{
    measure_largest(d);
    pthread_mutex_lock(&d->lock);
    if (clock_mono_ms() - d->loan.written_ms >= LOAN_MS)
        shard_dir_repay_locked(d, d->loan.new_set_id);
    pthread_mutex_unlock(&d->lock);
    for (struct stored_shard *f = LIST_FIRST(&d->retired), *next; f != NULL; f = next) {
        next = LIST_NEXT(f, link);
        if (is_wanted(f))
            continue;
        pthread_mutex_lock(&d->lock);
        bool unused = atomic_load(&f->refs) == 0;

        f->lingers = false;
        if (unused)
            LIST_REMOVE(f, link);
        pthread_mutex_unlock(&d->lock);
        if (unused)
            stored_shard_free(f);
    }
}

/* ---- lookups ---- */

static bool is_available(const struct shard_dir *d)
{
    return !d->loc->offline && disk_location_no_write(d->loc) == 0;
}

/* Of several copies of a shard, the one with the highest rank is used. */
static unsigned rank_locked(const struct stored_shard *f)
{
    return 1 + 8 * (f->state == SHARD_FILE_WHOLE) + 4 * is_available(f->dir) + 2 * f->listed + (f->bad_count == 0);
}

static struct stored_shard *find_locked(struct shard_dir *d, struct shard_place place, bool also_retired)
{
    struct stored_shard *f = shard_dir_find(d, place.set_id, place.index);

    if (f != NULL || !also_retired)
        return f;
    LIST_FOREACH(f, &d->retired, link)
        if (f->lingers && has_name(f, place.set_id, place.index))
            break;
    return f;
}

/* Returns the best copy with a reference, or NULL. */
static struct stored_shard *look_up(struct store *s, struct shard_place place, bool also_retired, bool *whole)
{
    struct stored_shard *best = NULL;
    unsigned best_rank = 0;

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct shard_dir *d = place.dir_index == SHARD_ANY_DIR || place.dir_index == i ? shard_dir_at(s, i) : NULL;

        if (d == NULL || !d->used)
            continue;
        pthread_mutex_lock(&d->lock);
        struct stored_shard *f = find_locked(d, place, also_retired);
        if (f != NULL && rank_locked(f) > best_rank) {
            atomic_fetch_add(&f->refs, 1);
            stored_shard_unref(best);
            best = f;
            best_rank = rank_locked(f);
            *whole = f->state == SHARD_FILE_WHOLE;
        }
        pthread_mutex_unlock(&d->lock);
    }
    return best;
}

int store_shard_get(struct store *s, struct shard_place place, struct stored_shard **out)
{
    bool loaded = store_shards_loaded(s), whole;
    struct stored_shard *f = look_up(s, place, true, &whole);

    if (f == NULL)
        return loaded ? DFS_ENOTFOUND : DFS_ELOADING;
    if (!whole) {
        stored_shard_unref(f);
        return DFS_ECORRUPT;
    }
    atomic_store_explicit(&f->used_ms, clock_mono_ms(), memory_order_relaxed);
    *out = f;
    return 0;
}

int store_shard_get_remains(struct store *s, struct shard_place place, struct stored_shard **out)
{
    bool whole;
    struct stored_shard *f = look_up(s, place, true, &whole);

    if (f == NULL || f->fd == -1) {
        stored_shard_unref(f);
        return DFS_ENOTFOUND;
    }
    *out = f;
    return 0;
}

void stored_shard_unref(struct stored_shard *f)
{
    if (f != NULL)
        atomic_fetch_sub(&f->refs, 1);
}

const struct shard_manifest *stored_shard_manifest(const struct stored_shard *f)
{
    CHECK(f->has_manifest);
    return &f->manifest;
}

/* ---- listing ---- */

bool store_find_directory(struct store *s, struct bytes uuid, uint32_t *dir_index)
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        const struct shard_dir *d = shard_dir_at(s, i);

        if (d != NULL && bytes_eq(uuid, bytes_str(d->loc->uuid))) {
            *dir_index = i;
            return true;
        }
    }
    return false;
}

bool store_directory_is_low(struct store *s, uint32_t dir_index)
{
    const struct shard_dir *d = shard_dir_at(s, dir_index);

    return d != NULL && d->loc->low_space;
}

bool store_shards_loaded(struct store *s)
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        const struct shard_dir *d = shard_dir_at(s, i);

        if (d != NULL && !d->loaded)
            return false;
    }
    return true;
}

uint64_t store_shards_version(struct store *s)
{
    return atomic_load(&s->shards_version);
}

static struct shard_file_info describe_locked(const struct stored_shard *f)
{
    return (struct shard_file_info){
        .place = {f->set_id, f->index, f->dir->loc->index},
        .state = f->state,
        .fault = f->fault,
        .file_bytes = f->file_bytes,
        .volume_id = f->manifest.volume_id,
        .data_shards = f->manifest.geometry.code.data,
        .parity_shards = f->manifest.geometry.code.parity,
        .shard_bytes = f->manifest.geometry.shard_bytes,
        .bad_blocks = f->bad_count,
        .repairs = f->repairs,
        .verified_ms = f->verified_ms,
        .scrub_due = f->verified_ms < f->wanted_ms,
        .available = is_available(f->dir),
    };
}

int store_shards_list(struct store *s, uint32_t dir_index, struct shard_file_info **out, uint32_t *count)
{
    struct shard_file_info *list = NULL;
    uint32_t n = 0, cap = 0;
    bool fits = true;

    for (uint32_t i = 0; fits && i < s->location_count; i++) {
        struct shard_dir *d = dir_index == SHARD_ANY_DIR || dir_index == i ? shard_dir_at(s, i) : NULL;

        if (d == NULL || !d->used)
            continue;
        pthread_mutex_lock(&d->lock);
        fits = ARRAY_RESERVE(list, cap, (uint64_t)n + d->count);
        for (uint32_t k = 0; fits && k < d->count; k++)
            list[n++] = describe_locked(d->table[k]);
        pthread_mutex_unlock(&d->lock);
    }
    if (!fits) {
        free(list);
        return DFS_ENOMEM;
    }
    *out = list;
    *count = n;
    return 0;
}

bool store_shard_info(struct store *s, struct shard_place place, struct shard_file_info *out)
{
    bool whole;
    struct stored_shard *f = look_up(s, place, false, &whole);

    if (f == NULL)
        return false;
    pthread_mutex_lock(&f->dir->lock);
    *out = describe_locked(f);
    pthread_mutex_unlock(&f->dir->lock);
    stored_shard_unref(f);
    return true;
}

void store_shard_collection(struct store *s, struct shard_place place, char out[COLLECTION_NAME_MAX + 1])
{
    bool whole;
    struct stored_shard *f = look_up(s, place, false, &whole);

    (void)snprintf(out, COLLECTION_NAME_MAX + 1, "%s", f != NULL ? f->manifest.collection : "");
    stored_shard_unref(f);
}

/* ---- times of scrubs ---- */

void store_shard_request_scrub(struct store *s, struct shard_place place, uint64_t since_ms)
{
    bool whole;
    struct stored_shard *f = look_up(s, place, false, &whole);

    if (f == NULL)
        return;
    pthread_mutex_lock(&f->dir->lock);
    f->wanted_ms = max_u64(f->wanted_ms, min_u64(since_ms, clock_wall_ns() / 1000000));
    pthread_mutex_unlock(&f->dir->lock);
    stored_shard_unref(f);
}

void store_shard_recall_scrub(struct store *s, struct shard_place place, uint64_t verified_ms)
{
    bool whole;
    struct stored_shard *f = look_up(s, place, false, &whole);

    if (f == NULL)
        return;
    pthread_mutex_lock(&f->dir->lock);
    if (f->verified_ms == 0 && verified_ms >= f->changed_ns / 1000000)
        f->verified_ms = min_u64(verified_ms, clock_wall_ns() / 1000000);
    else if (f->verified_ms == 0)
        f->wanted_ms = clock_wall_ns() / 1000000;
    pthread_mutex_unlock(&f->dir->lock);
    stored_shard_unref(f);
}
