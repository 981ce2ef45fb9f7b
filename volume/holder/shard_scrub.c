/* Decides which shard is scrubbed next, and repairs the faults that scrubs and reads have found.
 *
 * The times of the scrubs are saved in the format of scrub_state.h, by volume.  A shard with a fault is saved as never scrubbed,
 * so that the fault is found again after a restart. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/base/budget.h"
#include "volume/base/node.h"
#include "volume/engine/store_health.h"
#include "volume/holder/fill.h"
#include "volume/maintenance/scrub.h"
#include "volume/maintenance/scrub_state.h"

#define STATE_NAME  "dfs.shard-scrub"
#define CRC_UNKNOWN UINT32_MAX /* a write that failed may or may not have replaced the file */

static const struct backoff retries = {.first_ms = 2000, .limit_ms = 256000};

/* One visit to a directory. */
struct visit {
    struct holder *holder;
    struct dir_scrub *state;
    uint32_t dir_index;
    char state_path[PATH_MAX];
    struct shard_file_info *shards;
    uint32_t count;
};

static int list_shards(struct visit *v)
{
    free(v->shards);
    v->shards = NULL;
    v->count = 0;
    return store_shards_list(v->holder->deps.store, v->dir_index, &v->shards, &v->count);
}

static uint64_t faults_of(const struct shard_file_info *shard)
{
    return shard->state == SHARD_FILE_DAMAGED ? 1 : shard->bad_blocks;
}

/* ---- the state file ---- */

/* Without a usable file, all shards count as never scrubbed. */
static void load(const struct visit *v)
{
    struct scrub_state saved = {0};
    char *file = NULL;
    size_t n = 0;

    if (disk_read_file(v->state_path, SCRUB_STATE_BYTES_MAX, &file, &n) == 0)
        (void)scrub_state_decode(bytes_of(file, n), &saved);
    for (uint32_t i = 0; i < v->count; i++) {
        const struct scrub_entry *e = scrub_state_find(&saved, v->shards[i].volume_id);

        if (e != NULL)
            store_shard_recall_scrub(v->holder->deps.store, v->shards[i].place, e->scrubbed_ms);
    }
    free(saved.entries);
    free(file);
}

static uint8_t *encode(const struct visit *v, size_t *n)
{
    struct scrub_state state = {0};
    bool complete = true;

    for (const struct shard_file_info *s = v->shards; complete && s < v->shards + v->count; s++) {
        if (s->volume_id == 0 || (s->verified_ms == 0 && !s->scrub_due && faults_of(s) == 0))
            continue;
        uint64_t scrubbed_ms = faults_of(s) > 0 ? 0 : s->verified_ms;
        bool is_new = scrub_state_find(&state, s->volume_id) == NULL;
        struct scrub_entry *e = scrub_state_entry(&state, s->volume_id);

        complete = e != NULL;
        if (complete)
            e->scrubbed_ms = is_new ? scrubbed_ms : min_u64(e->scrubbed_ms, scrubbed_ms);
    }
    uint8_t *file = complete ? scrub_state_encode(&state, n) : NULL;
    free(state.entries);
    return file;
}

/* Empty content with a CRC of 0 removes the file. */
static int write_if_changed(const struct visit *v, struct bytes content, uint32_t crc)
{
    if (crc == v->state->saved_crc)
        return 0;
    int rc = store_replace_file(v->holder->deps.store, v->dir_index, v->state_path, content);

    v->state->saved_crc = rc == 0 ? crc : CRC_UNKNOWN;
    v->state->failed_saves = rc == 0 ? 0 : v->state->failed_saves + 1;
    if (rc != 0)
        v->state->save_at_ms = clock_mono_ms() + clock_interval_ms(backoff_ms(retries, v->state->failed_saves));
    return rc;
}

/* After a failure, a later visit tries again. */
static void save(const struct visit *v, uint64_t version)
{
    size_t n = 0;

    if (v->state->failed_saves > 0 && clock_mono_ms() < v->state->save_at_ms)
        return;
    if (v->count == 0) {
        (void)write_if_changed(v, BYTES_LIT(""), 0);
        return;
    }
    if (version == v->state->saved_version)
        return;
    uint8_t *file = encode(v, &n);

    if (file != NULL && write_if_changed(v, bytes_of(file, n), be32_get(file + n - sizeof(uint32_t))) == 0)
        v->state->saved_version = version;
    free(file);
}

/* ---- repair ---- */

static int write_block(void *shard, uint64_t block, const void *data)
{
    return stored_shard_repair(shard, block, data);
}

static void repair_blocks(const struct block_sources *from, struct stored_shard *shard, void *buf)
{
    struct holder *h = from->holder;
    char name[SHARD_NAME_MAX];
    uint64_t repaired = 0;
    int rc = 0;

    for (uint64_t block = 0; (rc == 0 || rc == DFS_ECORRUPT) && stored_shard_next_bad(shard, &block); block++) {
        rc = budget_spend(h->deps.budget, from->place.dir_index, BUDGET_REPAIR, SHARD_BLOCK_BYTES);
        if (rc == 0)
            rc = block_sources_fetch(from, block, buf, write_block, shard);
        repaired += rc == 0;
    }
    metric_add(&h->repaired_blocks, repaired);
    if (repaired > 0)
        log_info("%" PRIu64 " blocks of shard %s are repaired", repaired,
                 shard_name_format(from->place.set_id, from->place.index, name));
}

static bool is_damaged(struct holder *h, struct shard_place place)
{
    struct shard_file_info now;

    return store_shard_info(h->deps.store, place, &now) && now.state == SHARD_FILE_DAMAGED;
}

static void repair(struct holder *h, struct shard_place place)
{
    struct block_sources from;
    struct stored_shard *shard;

    if (block_sources_find(h, place, &from) != 0 || !block_sources_expects(&from))
        return;
    void *buf = malloc(SHARD_BLOCK_BYTES);
    if (buf != NULL && store_shard_get(h->deps.store, place, &shard) == 0) {
        (void)stored_shard_confirm(shard); /* a block also looks bad if its CRC in the manifest is corrupt */
        if (!is_damaged(h, place))
            repair_blocks(&from, shard, buf);
        stored_shard_unref(shard);
    }
    free(buf);
    /* Swapped shards may leave too few for a rebuild.  Under their true names, the leader admits them where they are. */
    if (is_damaged(h, place) && holder_fill(&from, NULL) != 0)
        (void)store_shard_correct_name(h->deps.store, place);
}

static uint64_t count_faults(const struct visit *v)
{
    uint64_t faults = 0;

    for (uint32_t i = 0; i < v->count; i++)
        faults += faults_of(&v->shards[i]);
    return faults;
}

/* New faults do not wait for the backoff of old ones. */
static void repair_all(struct visit *v)
{
    struct dir_scrub *state = v->state;
    uint64_t faults = count_faults(v);

    if (faults > state->faults || faults == 0)
        state->repair_at_ms = state->setbacks = 0;
    state->faults = faults;
    if (faults == 0 || clock_mono_ms() < state->repair_at_ms)
        return;
    for (uint32_t i = 0; i < v->count && !atomic_load(&v->holder->deps.node->stopping); i++) {
        if (faults_of(&v->shards[i]) == 0)
            continue;
        state->active_set = v->shards[i].place.set_id;
        repair(v->holder, v->shards[i].place);
    }
    state->active_set = 0;
    (void)list_shards(v);
    state->faults = count_faults(v);
    state->repair_at_ms = clock_mono_ms() + clock_interval_ms(backoff_ms(retries, ++state->setbacks));
}

/* ---- scrub ---- */

static const struct shard_file_info *pick_by_age(const struct visit *v, uint64_t period_ms)
{
    struct scrub_entry *entries = period_ms != 0 && v->count > 0 ? calloc(v->count, sizeof *entries) : NULL;
    struct scrub_schedule schedule = {0};
    const struct shard_file_info *due = NULL;

    for (uint32_t i = 0; entries != NULL && i < v->count; i++) {
        entries[i].scrubbed_ms = v->shards[i].verified_ms;
        entries[i].dat_bytes = v->shards[i].file_bytes;
        if (v->shards[i].state == SHARD_FILE_WHOLE)
            scrub_schedule_see(&schedule, &entries[i]);
    }
    if (scrub_schedule_is_due(&schedule, period_ms, clock_wall_ns() / 1000000))
        due = &v->shards[schedule.oldest - entries];
    free(entries);
    return due;
}

static const struct shard_file_info *pick(const struct visit *v, uint64_t period_ms)
{
    for (uint32_t i = 0; i < v->count; i++)
        if (v->shards[i].state == SHARD_FILE_WHOLE && v->shards[i].scrub_due)
            return &v->shards[i];
    return pick_by_age(v, period_ms);
}

static int spend(void *arg, uint64_t bytes)
{
    const struct visit *v = arg;

    metric_add(&v->holder->scrubbed_bytes, bytes);
    return budget_spend(v->holder->deps.budget, v->dir_index, BUDGET_SCRUB, bytes);
}

static bool scrub_next(struct visit *v, uint64_t period_ms)
{
    const struct shard_file_info *due = clock_mono_ms() >= v->state->scrub_at_ms ? pick(v, period_ms) : NULL;
    struct shard_file_info now;
    struct stored_shard *shard;

    if (due == NULL || store_shard_get(v->holder->deps.store, due->place, &shard) != 0)
        return false;
    v->state->active_set = due->place.set_id;
    int rc = stored_shard_scrub(shard, (struct shard_pace){spend, v});
    stored_shard_unref(shard);
    if (rc != 0)
        v->state->scrub_at_ms = clock_mono_ms() + clock_interval_ms(retries.first_ms);
    else if (store_shard_info(v->holder->deps.store, due->place, &now) && faults_of(&now) > 0)
        repair(v->holder, due->place);
    v->state->active_set = 0;
    return rc == 0;
}

/* ---- a step ---- */

static bool visit_dir(struct visit *v, uint64_t period_ms)
{
    struct store *store = v->holder->deps.store;
    struct dir_scrub *state = v->state;
    uint64_t version = store_shards_version(store);
    struct location_info dir;

    if (list_shards(v) != 0 || (v->count == 0 && state->saved_crc == 0))
        return false;
    store_location_info(store, v->dir_index, &dir);
    if (dir.state != DIR_IN_USE || dir.offline || dir.disk.state != DISK_HEALTHY ||
        snprintf(v->state_path, sizeof v->state_path, "%s/" STATE_NAME, dir.dir) >= PATH_MAX)
        return false;
    if (strcmp(state->uuid, dir.uuid) != 0) {
        (void)snprintf(state->uuid, sizeof state->uuid, "%s", dir.uuid);
        state->saved_version = state->saved_crc = state->failed_saves = 0;
        load(v);
        return true;
    }
    if (!dir.read_only) {
        save(v, version);
        repair_all(v);
    }
    return scrub_next(v, period_ms);
}

bool holder_scrub_disk(void *holder, uint32_t disk, uint64_t period_ms)
{
    struct holder *h = holder;
    bool worked = false;

    for (uint32_t i = 0; i < store_location_count(h->deps.store); i++) {
        if (store_disk_of(h->deps.store, i) != disk || atomic_exchange(&h->scrubs[i].busy, true))
            continue;
        struct visit v = {.holder = h, .state = &h->scrubs[i], .dir_index = i};

        worked |= visit_dir(&v, period_ms);
        free(v.shards);
        h->scrubs[i].busy = false;
    }
    return worked;
}

/* The shard is looked up after the test for activity, so that faults are counted only once their repair has been tried. */
void holder_scrub_follow(struct holder *h, const struct shard_file_info *shard, uint64_t since_ms, struct scrub_progress *p)
{
    bool active = h->scrubs[shard->place.dir_index].active_set == shard->place.set_id;
    struct shard_file_info now;

    if (shard->state == SHARD_FILE_FOREIGN || !store_shard_info(h->deps.store, shard->place, &now))
        return;
    bool failed = !now.available || now.state != SHARD_FILE_WHOLE;
    bool left = now.available && (active || (!failed && min_u64(shard->verified_ms, now.verified_ms) < since_ms));

    p->volumes++;
    p->bytes += now.file_bytes;
    p->repaired += now.repairs;
    if (left) {
        p->volumes_left++;
        p->bytes_left += now.file_bytes;
        store_shard_request_scrub(h->deps.store, now.place, since_ms);
        return;
    }
    p->unreadable += failed;
    p->corrupt += now.bad_blocks;
    if (p->faulty_id == 0 && (failed || now.bad_blocks > 0))
        p->faulty_id = now.volume_id;
}
