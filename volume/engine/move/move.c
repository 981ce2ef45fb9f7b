/* The steps of a move, and the switch from the source to the target (DESIGN.md).
 *
 * INVARIANTS
 * 1. The target's .dat gets its name only while writes are held and the two are equal.
 * 2. The source's .dat is removed only after the target has been flushed, verified and opened.
 * 3. The target accepts no write until the source's .dat is gone durably, or the replica set names the target. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/append/append_queue.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/vacuum_resources.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/move/move_copy.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/raw/arrival_files.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/trash/intake.h"

#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
/* Writes are held once a round had at most this much to copy, or after so many rounds. */
#define LAST_ROUND_BYTES (256u << 10)
#define ROUNDS_MAX 10
/* How long the source stays open for the requests that found it before the switch. */
#define LINGER_MS 1000u
#define LINGER_STEP_MS 2u
#define STALL_STEP_MS 100u

struct move {
    struct move_copy copy;
    struct volume *source, *target;
    struct move_mark mark;
    uint32_t purges;     /* trash_purge_count() before the trash was copied */
    uint64_t pause_ms;   /* for how long writes were held */
    bool has_files;      /* in the target directory, which a failure removes */
};

/* ---- on the source's writer ---- */

static int look(struct volume *v, void *arg)
{
    struct move_copy *c = arg;
    int rc = replica_view_advance(&c->view);

    if (rc != 0)
        return rc;
    c->dat_end = min_u64(v->append_pos, atomic_load(&c->view.gen->end));
    c->idx_end = v->idx_bytes;
    return 0;
}

/* The view keeps a running vacuum from committing, so it is spared the rest of its work. */
static int look_first(struct volume *v, void *arg)
{
    vacuum_drop(v);
    return look(v, arg);
}

/* The target then has few index entries to replay. A failing source may be unable to write the checkpoint. */
static int checkpoint_and_look(struct volume *v, void *arg)
{
    if ((atomic_load(&v->no_write) & (VOLUME_DAMAGED | VOLUME_PROTECTED)) == 0 && disk_location_no_write(v->location) == 0)
        (void)volume_index_checkpoint(v);
    return look(v, arg);
}

static int hold(struct volume *v, void *arg)
{
    int rc = look(v, arg);

    if (rc == 0)
        append_queue_hold(v);
    return rc;
}

static void run_unhold(struct writer_cmd *cmd)
{
    append_queue_unhold(cmd->volume);
}

/* Unlike volume_close(), this writes nothing. */
static int abandon(struct volume *v, void *)
{
    volume_publish(v, NULL);
    disk_close(&v->idx_fd);
    return 0;
}

static int on_writer(struct move *m, int (*fn)(struct volume *v, void *arg))
{
    int rc = volume_try_on_writer(m->source, fn, &m->copy);

    return move_fail(&m->copy, rc, "%s", rc == DFS_EBUSY ? "the volume's index cannot be written" : "the volume is not available");
}

/* ---- before the copy ---- */

static int check_source(struct move *m)
{
    const struct volume *v = m->source;
    char path[PATH_BYTES];
    struct volume_vif vif;
    struct stat st;

    if (store_has_shards(v->location->store, v->id) || (volume_vif_read(volume_path(v, ".vif", path), &vif) == 0 && vif.remote))
        return move_fail(&m->copy, DFS_EUNSUPPORTED, "the volume has erasure-coded shards or is on a remote tier");
    if (disk_stat(volume_path(v, ".dat", path), &st) == 0 && !disk_mode_writable(&st))
        return move_fail(&m->copy, DFS_EREADONLY, "'%s' has no write permission, which protects it from being moved", path);
    if (!m->copy.order->source_may_remain && store_dir_writable(v->location->store, v->location->index) != 0)
        return move_fail(&m->copy, DFS_EREADONLY, "'%s' is read-only, so a single replica leaves it only while it is drained",
                         v->location->dir_as_given);
    return 0;
}

static int reject_name(const char *name, void *arg)
{
    struct move *m = arg;
    struct bytes suffix;

    if (volume_name_id(bytes_str(name), &suffix) != m->source->id)
        return 0;
    return move_fail(&m->copy, DFS_EEXIST, "'%s/%s' has the volume's id", m->target->location->dir_as_given, name);
}

static int check_target(struct move *m)
{
    struct disk_location *to = m->target->location;
    uint64_t punched = atomic_load(&m->copy.view.gen->punch.punched_bytes);
    uint64_t bytes = m->copy.dat_end - min_u64(punched, m->copy.dat_end) + m->copy.idx_end, room = trash_dir_prepare(to, bytes);
    int rc = store_dir_writable(to->store, to->index);

    if (rc != 0)
        return move_fail(&m->copy, rc, "'%s' cannot be written: %s", to->dir_as_given, dfs_err_text(rc));
    if (room < bytes)
        return move_fail(&m->copy, DFS_ENOSPC, "the volume needs %" PRIu64 " bytes, and '%s' has room for %" PRIu64, bytes,
                         to->dir_as_given, room);
    return disk_list(to->dir, reject_name, m);
}

/* The mark comes first, so that a start knows the files for what they are. */
static int create_files(struct move *m)
{
    pthread_mutex_lock(&m->source->lock);
    const struct volume_move *last = &m->source->move;
    m->mark.older_source_remains = last->mark.generation != 0 && !last->obsolete;
    pthread_mutex_unlock(&m->source->lock);
    memcpy(m->mark.from_uuid, m->source->location->uuid, MOVE_UUID_BYTES);
    memcpy(m->mark.to_uuid, m->target->location->uuid, MOVE_UUID_BYTES);
    m->mark.generation = m->copy.order->generation(m->copy.order->arg);
    m->has_files = true;
    int rc = move_mark_write(m->target, &m->mark);

    if (rc == 0)
        rc = arrival_create_files(&m->copy.arrival);
    return move_fail(&m->copy, rc, "cannot create files in '%s': %s", m->target->location->dir_as_given, dfs_err_text(rc));
}

/* ---- the copy ---- */

/* As for a new volume, a disk without the room is no error. */
static int preallocate(struct move *m)
{
    uint64_t bytes = atomic_load(&m->source->preallocated_bytes);
    int fd = m->copy.arrival.fd[ARRIVAL_DAT];

    if (bytes <= m->copy.dat_end || (atomic_load(&m->source->no_write) & VOLUME_SEALED) != 0 ||
        collection_holds_journals(volume_role(m->source)))
        return 0;
    int rc = volume_preallocate(m->target->location, fd, bytes);

    return rc == 0 || rc == DFS_EFULL || rc == DFS_EUNSUPPORTED ? 0 : disk_truncate(fd, m->copy.dat_end);
}

static int catch_up(struct move *m, int (*look_fn)(struct volume *v, void *arg))
{
    int rc = 0;

    for (int i = 0; i < ROUNDS_MAX && rc == 0; i++) {
        uint64_t copied = m->copy.dat_end;

        rc = on_writer(m, i == 0 ? look_fn : look);
        if (rc == 0)
            rc = move_copy_round(&m->copy);
        if (m->copy.dat_end - copied <= LAST_ROUND_BYTES)
            break;
    }
    return rc;
}

static int renew_mark(struct move *m)
{
    uint32_t generation = m->copy.order->generation(m->copy.order->arg);

    if (generation == m->mark.generation)
        return 0;
    m->mark.generation = generation;
    return move_mark_write(m->target, &m->mark);
}

/* Writes are not held while they would have to wait for a stalled disk. */
static int await_disks(struct move *m)
{
    int rc;

    while ((rc = move_check(&m->copy)) == 0 &&
           (disk_location_no_write(m->source->location) == VOLUME_DISK_STALLED ||
            disk_location_no_write(m->target->location) != 0))
        clock_sleep_ms(STALL_STEP_MS);
    return rc;
}

static int copy_while_serving(struct move *m)
{
    m->purges = trash_purge_count();
    int rc = move_copy_round(&m->copy);

    if (rc == 0)
        rc = move_copy_segments(&m->copy);
    if (rc == 0)
        rc = preallocate(m);
    m->copy.pace = MOVE_CATCHING_UP;
    if (rc == 0)
        rc = catch_up(m, checkpoint_and_look);
    if (rc == 0)
        move_copy_build_map(&m->copy);
    if (rc == 0)
        rc = renew_mark(m);
    if (rc == 0)
        rc = await_disks(m);
    if (rc == 0)
        rc = catch_up(m, look);
    return rc == 0 ? move_check(&m->copy) : rc;
}

/* ---- the switch; writes are held ---- */

/* The target is opened exactly as the next start would open it. */
static int open_target(struct move *m)
{
    struct volume_info source, target;

    volume_set_role(m->target, volume_role(m->source));
    (void)volume_load(m->target);
    needle_map_free(m->target->prepared_map); /* if the loader could not use it */
    m->target->prepared_map = NULL;
    volume_info_get(m->source, &source);
    volume_info_get(m->target, &target);
    if ((target.no_write & (VOLUME_BROKEN | VOLUME_FLUSH_FAILED | (VOLUME_DAMAGED & ~source.no_write))) != 0)
        return move_fail(&m->copy, DFS_ECORRUPT, "the copy cannot be used: %.200s", target.reason);
    if (INJECTED(BUG_MOVE_DROPS_LAST_WRITES))
        return 0;
    if (target.live_count != source.live_count ||
        target.file_bytes - target.deleted_bytes != source.file_bytes - source.deleted_bytes ||
        (target.dat_bytes != source.dat_bytes && (source.no_write & VOLUME_DAMAGED) == 0))
        return move_fail(&m->copy, DFS_ECORRUPT,
                         "the copy has %" PRIu64 " files in %" PRIu64 " bytes, and the volume %" PRIu64 " in %" PRIu64,
                         target.live_count, target.dat_bytes, source.live_count, source.dat_bytes);
    return 0;
}

/* What the source knows only in memory. */
static void inherit_state(struct volume *target, struct volume *source)
{
    volume_set_no_write(target, atomic_load(&source->no_write) & (VOLUME_MARKED | VOLUME_MARKED_PUTS | VOLUME_SEALED), NULL);
    atomic_store(&target->last_modified_s, atomic_load(&source->last_modified_s));
    atomic_store(&target->last_put_s, atomic_load(&source->last_put_s));
    atomic_store(&target->last_modified_mono_ms, atomic_load(&source->last_modified_mono_ms));
    atomic_store(&target->raw_read_ms, atomic_load(&source->raw_read_ms));
    atomic_store(&target->corrupt_count, atomic_load(&source->corrupt_count));
}

/* If pages of the source could not be read, it is quarantined, although no live record was there. */
static int remove_source_dat(struct move *m)
{
    char path[PATH_BYTES];
    int rc = store_dir_writable(m->source->location->store, m->source->location->index);

    CHECK(m->has_files && m->target->location != m->source->location);
    if (rc == 0 && m->copy.unreadable_pieces > 0)
        return volume_quarantine_files(m->source);
    if (rc == 0)
        rc = disk_unlink(volume_path(m->source, ".dat", path));
    return rc == 0 ? disk_sync_folder(m->source->location->dir) : rc;
}

/* There is no way back from here, because a removal that fails may still take effect. */
static int commit(struct move *m)
{
    atomic_store(&m->source->swapping, true);
    int rc = remove_source_dat(m);

    if (rc != 0)
        log_warning("cannot remove '%s.dat', which has moved: %s; it is no longer served", m->source->base, dfs_err_text(rc));
    m->mark.source_removed = rc == 0;
    move_mark_attach(m->target, &m->mark, true);
    inherit_state(m->target, m->source);
    m->has_files = false; /* they may be the only ones now */
    if (!store_table_replace(m->source->location->store, m->source, m->target))
        return move_fail(&m->copy, DFS_ENOVOLUME, "the volume was closed; its files are in '%s'",
                         m->target->location->dir_as_given);
    volume_ref(m->target);
    atomic_store(&m->source->successor, m->target);
    return 0;
}

static int switch_held(struct move *m)
{
    int rc = INJECTED(BUG_MOVE_DROPS_LAST_WRITES) ? 0 : move_copy_round(&m->copy);

    if (rc == 0)
        rc = move_copy_metadata(&m->copy);
    if (rc == 0 && (m->purges % 2 != 0 || m->purges != trash_purge_count()))
        rc = move_fail(&m->copy, DFS_EAGAIN, "files were purged from the trash while it was copied");
    if (rc == 0)
        rc = arrival_name_files(&m->copy.arrival);
    if (rc == 0)
        rc = open_target(m);
    atomic_fetch_add(&m->target->location->switches, 1); /* before the check, which sees a fence that does not wait for this */
    if (rc == 0)
        rc = move_check(&m->copy);
    if (rc == 0)
        rc = commit(m);
    atomic_fetch_sub(&m->target->location->switches, 1);
    return rc;
}

/* While the move waited for a disk or a reader, a backfill may have quarantined the files of the source or the target, and created
 * the volume in their place. */
static bool is_path_taken(const struct volume *side)
{
    struct volume_info info;

    return store_volume_info(side->location->store, side->id, &info) && info.location_index == side->location->index;
}

static void remove_target(struct move *m)
{
    if (volume_gen_peek(m->target) != NULL) {
        (void)volume_on_writer(m->target, abandon, NULL);
        (void)volume_wait_for_generations(m->target);
    }
    arrival_discard_files(&m->copy.arrival);
    if (m->has_files && !is_path_taken(m->target))
        move_remove_target(m->target);
    m->has_files = false;
}

/* A target that has its name is removed before the source accepts writes again (invariant 1). */
static int switch_to_target(struct move *m)
{
    struct disk_location *from = m->source->location;
    struct writer_cmd unhold = {.run = run_unhold, .volume = m->source, .at_once = true};

    pthread_mutex_lock(&from->vif_lock);
    uint64_t began_ms = clock_mono_ms();
    int rc = on_writer(m, hold);

    if (rc == 0) {
        m->copy.pace = MOVE_HELD;
        rc = switch_held(m);
        if (rc != 0)
            remove_target(m);
        writer_run(from->inbox, &unhold);
    }
    m->pause_ms = clock_mono_ms() - began_ms;
    pthread_mutex_unlock(&from->vif_lock);
    return rc;
}

/* ---- after the switch ---- */

/* Only the move, its view and the generation hold references once those requests have ended. */
static void linger(struct volume *source)
{
    uint64_t until_ms = clock_mono_ms() + LINGER_MS;

    while (atomic_load(&source->refs) > 3 && clock_mono_ms() < until_ms) {
        shared_nudge_loops(source->shared);
        (void)epoch_reclaim(source->shared->epoch);
        clock_sleep_ms(LINGER_STEP_MS);
    }
}

static void close_source(struct move *m)
{
    shared_changed(m->source->shared);
    if (m->mark.source_removed)
        (void)move_mark_write(m->target, &m->mark); /* the old mark only vouches for less */
    if (m->target->size_limit_bytes != shared_size_limit(m->target->shared))
        store_post_size_limit(m->target->location);
    linger(m->source);
    volume_set_no_write(m->source, VOLUME_CLOSING, NULL);
    (void)volume_on_writer(m->source, abandon, NULL);
}

/* ---- the whole ---- */

static int copy_and_switch(struct move *m)
{
    int rc = on_writer(m, look_first);

    if (rc == 0)
        rc = check_source(m);
    if (rc == 0)
        rc = check_target(m);
    if (rc == 0)
        rc = create_files(m);
    if (rc == 0)
        rc = copy_while_serving(m);
    if (rc == 0)
        rc = switch_to_target(m);
    if (rc == 0)
        close_source(m);
    else
        remove_target(m);
    return rc;
}

/* The target's slot is taken for as long as the move runs. */
static int run(struct move *m, struct disk_location *to)
{
    struct store_move *order = m->copy.order;
    struct bytes collection;
    uint32_t id;

    if (disk_location_free_slots(to) == 0)
        return move_fail(&m->copy, DFS_ENOSPC, "'%s' has no free slot, or is low on space", to->dir_as_given);
    int rc = volume_base_parse(bytes_str(volume_base_name(m->source)), &collection, &id);

    if (rc == 0)
        rc = volume_new(to, id, collection, &m->target);
    if (rc == 0)
        rc = replica_view_open(to->store, id, &m->copy.view);
    if (rc != 0)
        return move_fail(&m->copy, rc, "the volume cannot be read: %s", dfs_err_text(rc));
    m->copy.arrival = (struct arrival){.volume = m->target, .fd = {-1, -1, -1}};
    atomic_fetch_add(&to->volume_count, 1);
    m->source->in_move = m->target->in_move = true;
    rc = m->copy.view.volume == m->source ? copy_and_switch(m) : DFS_EAGAIN;
    if (rc != 0)
        atomic_fetch_sub(&to->volume_count, 1);
    replica_view_close(&m->copy.view);
    if (rc == 0) {
        (void)volume_wait_for_generations(m->source); /* a slow reader keeps its descriptor */
        if (m->mark.source_removed && !is_path_taken(m->source))
            move_finish_source(m->target, m->source);
        log_info("volume %" PRIu32 " has moved from '%s' to '%s': %" PRIu64 " bytes; writes were held for %" PRIu64 " ms", id,
                 m->source->location->dir_as_given, to->dir_as_given, order->total_bytes, m->pause_ms);
    }
    m->source->in_move = m->target->in_move = false;
    taken_ids_look(to->store, id);
    return rc;
}

int store_move(struct store *s, struct store_move *order)
{
    struct move m = {.copy = {.order = order, .buf = memory_io_buffer(RAW_PIECE_BYTES)}, .source = store_get(s, order->volume_id)};
    int rc = m.source == NULL ? DFS_ENOVOLUME : m.copy.buf == NULL ? DFS_ENOMEM : 0;

    order->why[0] = '\0';
    order->unreadable = false;
    order->done_bytes = order->total_bytes = 0;
    if (rc == 0 && (order->to_dir >= s->location_count || s->locations[order->to_dir] == m.source->location))
        rc = move_fail(&m.copy, DFS_EINVAL, "the target is not another data directory of this server");
    if (rc == 0) {
        struct disk_location *from = m.source->location, *to = s->locations[order->to_dir];

        atomic_fetch_add(&from->moves, 1);
        atomic_fetch_add(&to->moves, 1);
        rc = run(&m, to);
        atomic_fetch_sub(&to->moves, 1);
        atomic_fetch_sub(&from->moves, 1);
    }
    volume_unref(m.target);
    volume_unref(m.source);
    free(m.copy.buf);
    return move_fail(&m.copy, rc, "%s", dfs_err_text(rc));
}
