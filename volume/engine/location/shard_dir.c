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
        const struct stored_shard *shard = d->table[i];

        if (shard->state != SHARD_FILE_WHOLE || shard->manifest.volume_id != volume_id || shard->set_id == set_id)
            continue;
        loan->new_set_id = set_id;
        loan->old_set_id = shard->set_id;
        loan->limit_bytes = shard->file_bytes;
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

void stored_shard_free(struct stored_shard *shard)
{
    if (shard == NULL)
        return;
    disk_close(&shard->fd);
    free(shard->bad);
    free(shard);
}

static bool has_name(const struct stored_shard *shard, uint64_t set_id, uint32_t index)
{
    return shard->set_id == set_id && shard->index == index;
}

static int order_by_name(const void *key, const void *element)
{
    const struct shard_place *place = key;
    const struct stored_shard *shard = *(struct stored_shard *const *)element;

    return place->set_id != shard->set_id ? order_by_u64(&place->set_id, &shard->set_id)
                                      : (place->index > shard->index) - (place->index < shard->index);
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

static void remove_locked(struct shard_dir *d, struct stored_shard *shard, bool lingers)
{
    uint32_t at = position(d, shard->set_id, shard->index);

    CHECK(shard->listed && d->table[at] == shard);
    shard_dir_repay_locked(d, shard->set_id);
    ARRAY_REMOVE(d->table, d->count, at);
    shard->listed = false;
    shard->lingers = lingers && shard->state == SHARD_FILE_WHOLE;
    shard->used_ms = clock_mono_ms();
    LIST_INSERT_HEAD(&d->retired, shard, link);
}

int shard_dir_add(struct shard_dir *d, struct stored_shard *shard)
{
    struct stored_shard *former = shard_dir_find(d, shard->set_id, shard->index);

    d->used = true;
    pthread_mutex_lock(&d->lock);
    if (former != NULL)
        remove_locked(d, former, false);
    bool added = ARRAY_RESERVE(d->table, d->cap, d->count + 1);
    if (added) {
        uint32_t at = position(d, shard->set_id, shard->index);

        ARRAY_INSERT(d->table, d->count, at, shard);
        shard->listed = true;
        if (shard->has_manifest)
            d->largest_shard_bytes = max_u64(d->largest_shard_bytes, shard_file_bytes(&shard->manifest.geometry));
    }
    pthread_mutex_unlock(&d->lock);
    if (!added) {
        stored_shard_free(shard);
        return DFS_ENOMEM;
    }
    shard_dir_changed(d);
    return 0;
}

void shard_dir_remove(struct shard_dir *d, struct stored_shard *shard, bool lingers)
{
    pthread_mutex_lock(&d->lock);
    remove_locked(d, shard, lingers);
    pthread_mutex_unlock(&d->lock);
    shard_dir_changed(d);
}

void stored_shard_set_fault(struct stored_shard *shard, enum shard_file_state state, const char *fault)
{
    char path[SHARD_PATH_MAX];

    pthread_mutex_lock(&shard->dir->lock);
    bool is_news = shard->listed && shard->state == SHARD_FILE_WHOLE;

    shard->state = state;
    shard->fault = fault;
    pthread_mutex_unlock(&shard->dir->lock);
    if (!is_news)
        return;
    log_error("'%s' %s, and is not served", shard_path(shard->dir, shard->set_id, shard->index, "", path), fault);
    shard_dir_changed(shard->dir);
}

/* An open file keeps its space, so it is closed at once if the trash has evicted it, or if the disk is low on space. */
static bool is_wanted(const struct stored_shard *shard)
{
    uint64_t used_ms = shard->used_ms;
    struct stat st;

    if (!shard->lingers || disk_location_is_released(shard->dir->loc) || clock_mono_ms() - used_ms >= LINGER_MS)
        return false;
    if (file_cache_is_handle(shard->fd) && file_cache_keeps_too_many())
        return false;
    return shard->in_trash ? disk_fstat(shard->fd, &st) != 0 || st.st_nlink > 0 : !shard->dir->loc->low_space;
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
    for (struct stored_shard *shard = LIST_FIRST(&d->retired), *next; shard != NULL; shard = next) {
        next = LIST_NEXT(shard, link);
        if (is_wanted(shard))
            continue;
        pthread_mutex_lock(&d->lock);
        bool unused = atomic_load(&shard->refs) == 0;

        shard->lingers = false;
        if (unused)
            LIST_REMOVE(shard, link);
        pthread_mutex_unlock(&d->lock);
        if (unused)
            stored_shard_free(shard);
    }
}

/* ---- lookups ---- */

static bool is_available(const struct shard_dir *d)
{
    return !d->loc->offline && disk_location_no_write(d->loc) == 0;
}

/* Of several copies of a shard, the one with the highest rank is used. */
static unsigned rank_locked(const struct stored_shard *shard)
{
    return 1 + 8 * (shard->state == SHARD_FILE_WHOLE) + 4 * is_available(shard->dir) + 2 * shard->listed + (shard->bad_count == 0);
}

static struct stored_shard *find_locked(struct shard_dir *d, struct shard_place place, bool also_retired)
{
    struct stored_shard *shard = shard_dir_find(d, place.set_id, place.index);

    if (shard != NULL || !also_retired)
        return shard;
    LIST_FOREACH(shard, &d->retired, link)
        if (shard->lingers && has_name(shard, place.set_id, place.index))
            break;
    return shard;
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
        struct stored_shard *shard = find_locked(d, place, also_retired);
        if (shard != NULL && rank_locked(shard) > best_rank) {
            atomic_fetch_add(&shard->refs, 1);
            stored_shard_unref(best);
            best = shard;
            best_rank = rank_locked(shard);
            *whole = shard->state == SHARD_FILE_WHOLE;
        }
        pthread_mutex_unlock(&d->lock);
    }
    return best;
}

int store_shard_get(struct store *s, struct shard_place place, struct stored_shard **out)
{
    bool loaded = store_shards_loaded(s), whole;
    struct stored_shard *shard = look_up(s, place, true, &whole);

    if (shard == NULL)
        return loaded ? DFS_ENOTFOUND : DFS_ELOADING;
    if (!whole) {
        stored_shard_unref(shard);
        return DFS_ECORRUPT;
    }
    atomic_store_explicit(&shard->used_ms, clock_mono_ms(), memory_order_relaxed);
    *out = shard;
    return 0;
}

int store_shard_get_remains(struct store *s, struct shard_place place, struct stored_shard **out)
{
    bool whole;
    struct stored_shard *shard = look_up(s, place, true, &whole);

    if (shard == NULL || shard->fd == -1) {
        stored_shard_unref(shard);
        return DFS_ENOTFOUND;
    }
    *out = shard;
    return 0;
}

void stored_shard_unref(struct stored_shard *shard)
{
    if (shard != NULL)
        atomic_fetch_sub(&shard->refs, 1);
}

const struct shard_manifest *stored_shard_manifest(const struct stored_shard *shard)
{
    CHECK(shard->has_manifest);
    return &shard->manifest;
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

static struct shard_file_info describe_locked(const struct stored_shard *shard)
{
    return (struct shard_file_info){
        .place = {shard->set_id, shard->index, shard->dir->loc->index},
        .state = shard->state,
        .fault = shard->fault,
        .file_bytes = shard->file_bytes,
        .volume_id = shard->manifest.volume_id,
        .data_shards = shard->manifest.geometry.code.data,
        .parity_shards = shard->manifest.geometry.code.parity,
        .shard_bytes = shard->manifest.geometry.shard_bytes,
        .bad_blocks = shard->bad_count,
        .repairs = shard->repairs,
        .verified_ms = shard->verified_ms,
        .scrub_due = shard->verified_ms < shard->wanted_ms,
        .available = is_available(shard->dir),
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
    struct stored_shard *shard = look_up(s, place, false, &whole);

    if (shard == NULL)
        return false;
    pthread_mutex_lock(&shard->dir->lock);
    *out = describe_locked(shard);
    pthread_mutex_unlock(&shard->dir->lock);
    stored_shard_unref(shard);
    return true;
}

void store_shard_collection(struct store *s, struct shard_place place, char out[COLLECTION_NAME_MAX + 1])
{
    bool whole;
    struct stored_shard *shard = look_up(s, place, false, &whole);

    (void)snprintf(out, COLLECTION_NAME_MAX + 1, "%s", shard != NULL ? shard->manifest.collection : "");
    stored_shard_unref(shard);
}

/* ---- times of scrubs ---- */

void store_shard_request_scrub(struct store *s, struct shard_place place, uint64_t since_ms)
{
    bool whole;
    struct stored_shard *shard = look_up(s, place, false, &whole);

    if (shard == NULL)
        return;
    pthread_mutex_lock(&shard->dir->lock);
    shard->wanted_ms = max_u64(shard->wanted_ms, min_u64(since_ms, clock_wall_ns() / 1000000));
    pthread_mutex_unlock(&shard->dir->lock);
    stored_shard_unref(shard);
}

void store_shard_recall_scrub(struct store *s, struct shard_place place, uint64_t verified_ms)
{
    bool whole;
    struct stored_shard *shard = look_up(s, place, false, &whole);

    if (shard == NULL)
        return;
    pthread_mutex_lock(&shard->dir->lock);
    if (shard->verified_ms == 0 && verified_ms >= shard->changed_ns / 1000000)
        shard->verified_ms = min_u64(verified_ms, clock_wall_ns() / 1000000);
    else if (shard->verified_ms == 0)
        shard->wanted_ms = clock_wall_ns() / 1000000;
    pthread_mutex_unlock(&shard->dir->lock);
    stored_shard_unref(shard);
}
