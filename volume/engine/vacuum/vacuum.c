/* The calls that start, finish and clear a vacuum, and what they ask of the writer thread.
 *
 *   compact   start (writer) -> room? -> copy -> the dead to the trash -> rounds of catching up -> ready (writer)
 *   commit    take (writer) -> rounds -> sync -> hold (writer) -> last round, verify, swap -> publish and let go (writer)
 *   in place  compact defers the live records, and commit copies them after the swap: deferred.h
 *   convert   both in one call, with the steps of coded/ in front and the holders' confirmation before the hold
 *
 * While the volume is held its writes wait; those of the location's other volumes go on.  Reads never notice. */
#include "volume/engine/vacuum/vacuum.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "volume/engine/append/append_queue.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/records/store_expiry.h"
#include "volume/engine/store.h"
#include "volume/engine/store_space.h"
#include "volume/engine/trash/trash.h"
#include "volume/engine/vacuum/convert_copy.h"
#include "volume/engine/vacuum/convert_digest.h"
#include "volume/engine/vacuum/deferred_copy.h"
#include "volume/engine/vacuum/vacuum_run.h"

/* On top of the copy, where it can be had: for what is written meanwhile. */
#define ROOM_MARGIN_BYTES (4u << 20)
/* For the ends of the new .dat, the commit marker and a checkpoint. */
#define SMALL_FILES_BYTES (256u << 10)
/* So little may be left to catch up with while writes wait. */
#define LAST_ROUND_BYTES (256u << 10)
#define ROUNDS_MAX 10
/* A conversion is too costly to give up because a peer happens to read the volume at its end. */
#define HOLD_ATTEMPTS 60
#define HOLD_RETRY_MS 250u
/* A sealed volume that loses this part of its bytes takes writes again. */
#define UNSEAL_PERCENT 10u
/* A volume with holes is vacuumed for its length from this share of dead bytes on.  That copies a ninth of what was written. */
#define PUNCHED_GARBAGE_RATIO 0.9
/* Below its size limit, that is done only if so little is live.  Otherwise the copy would double its space for no gain. */
#define PUNCHED_CHEAP_COPY_BYTES ((uint64_t)32 << 20)
/* A directory with more free slots than this has enough, however many it has in all. */
#define FEW_SLOTS_MAX 16u

/* ---- on the writer thread ---- */

struct vacuum_call {
    struct writer_cmd cmd;
    struct volume *volume;
    struct vacuum *run;
    struct volume_gen *gen; /* publish */
    uint64_t bytes;         /* preallocated */
    uint64_t token;         /* of the run that is meant; 0 = of any */
    uint64_t found_token;   /* of the one that is there */
    bool found;
    int rc;
};

/* run_fn on the writer, behind what was queued for the volume before. */
static int on_writer(struct volume *v, struct vacuum *r, void (*run_fn)(struct writer_cmd *cmd))
{
    struct vacuum_call c = {.cmd = {.run = run_fn, .volume = v}, .volume = v, .run = r};

    writer_run(v->location->inbox, &c.cmd);
    return c.rc;
}

/* The same while the volume is held. */
static int on_writer_at_once(struct vacuum_call *c, void (*run_fn)(struct writer_cmd *cmd))
{
    c->cmd = (struct writer_cmd){.run = run_fn, .at_once = true};
    writer_run(c->volume->location->inbox, &c->cmd);
    return c->rc;
}

static struct vacuum_call *call_of(struct writer_cmd *cmd)
{
    return CONTAINER_OF(cmd, struct vacuum_call, cmd);
}

static void go_to(struct vacuum *r, enum vacuum_state next)
{
    CHECK(next == r->state + 1);
    r->state = next;
}

/* Where the volume stands; its rows must be in the file, because that is what a round reads. */
static int look(struct vacuum *r)
{
    struct volume *v = r->volume;

    volume_index_flush(v);
    if (v->idx_behind)
        return DFS_EBUSY;
    r->idx_end = v->idx_bytes;
    r->dat_end_before = r->dat_end;
    r->dat_end = v->append_pos;
    r->newest_ns = v->digest_state->kept.newest_ns;
    return 0;
}

static void run_look(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    c->rc = c->run->volume->vacuum == c->run ? look(c->run) : DFS_ECANCELLED;
}

static bool is_meant(const struct vacuum *r, uint64_t token)
{
    return token == 0 || r->token == token;
}

/* A finished copy that nobody has come for is no reason to refuse a master that begins anew. */
static void drop_abandoned(struct volume *v, uint64_t token)
{
    if (v->vacuum == NULL || v->vacuum->state != VACUUM_READY || is_meant(v->vacuum, token))
        return;
    log_warning("vacuum of '%s': the finished copy of run %016" PRIx64 " is dropped, run %016" PRIx64 " begins", v->base,
                v->vacuum->token, token);
    vacuum_drop(v);
}

static void run_start(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);
    struct volume *v = c->volume;
    const unsigned no = VOLUME_LOADING | VOLUME_BROKEN | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_OFFLINE |
                        VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_READ_FAILED | VOLUME_PROTECTED | VOLUME_MOVING;

    if ((c->run->conversion == NULL || vacuum_seeds(c->run)) && superblock_is_coded(&v->sb)) {
        c->rc = DFS_EUNSUPPORTED;
        return;
    }
    drop_abandoned(v, c->run->token);
    if (v->vacuum != NULL) {
        c->rc = DFS_EBUSY;
        return;
    }
    if ((atomic_load_explicit(&v->no_write, memory_order_acquire) & no) != 0) {
        c->rc = DFS_EREADONLY;
        return;
    }
    c->run->gen = volume_gen_ref(v);
    if (c->run->gen == NULL) {
        c->rc = DFS_EUNAVAILABLE;
        return;
    }
    if (deferred_is_unfinished(c->run->gen->deferred)) {
        c->rc = DFS_EBUSY;
        return;
    }
    volume_index_flush(v);
    if (v->idx_behind && (atomic_load(&v->no_write) & VOLUME_DISK_LOW) != 0) /* the last tombstones had no room for their entries */
        c->run->has_ballast = location_ballast_lend(v->location, SMALL_FILES_BYTES);
    c->rc = c->run->conversion != NULL && v->sb.version != NEEDLE_V3 ? DFS_EVERSION : look(c->run);
    if (c->rc == 0)
        c->rc = vacuum_digest_start(c->run);
    if (c->rc != 0)
        return;
    c->run->sb = v->sb;
    c->run->sb.compact_revision++;
    if (c->run->conversion != NULL)
        superblock_set_coded(&c->run->sb, c->run->conversion->shard_set, 0);
    c->run->ldb_other = v->ldb_other;
    go_to(c->run, VACUUM_COPYING);
    vacuum_attach(v, c->run);
}

static void run_ready(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);
    bool cancelled = atomic_load_explicit(&c->run->cancel, memory_order_relaxed);

    c->rc = cancelled || c->volume->vacuum != c->run ? DFS_ECANCELLED : 0;
    if (c->rc == 0)
        go_to(c->run, VACUUM_READY);
    if (c->rc == 0 && c->run->conversion != NULL) /* no other caller may commit it */
        go_to(c->run, VACUUM_COMMITTING);
}

static void note_found(struct vacuum_call *c)
{
    c->found = c->volume->vacuum != NULL;
    c->found_token = c->found ? c->volume->vacuum->token : 0;
}

static void run_take(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    note_found(c);
    c->run = c->volume->vacuum;
    if (c->run == NULL || c->run->state != VACUUM_READY || !is_meant(c->run, c->token)) {
        c->run = NULL;
        c->rc = DFS_ESTALE;
        return;
    }
    go_to(c->run, VACUUM_COMMITTING);
    c->bytes = c->volume->preallocated_bytes;
}

static void run_hold(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    c->rc = volume_gen_peek(c->volume) == c->run->gen ? look(c->run) : DFS_ECANCELLED;
    if (c->rc == 0 && vacuum_is_blocked(c->run))
        c->rc = DFS_EBUSY;
    if (c->rc == 0)
        append_queue_hold(c->volume);
}

static void run_save_digest(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    c->rc = vacuum_digest_save(c->run);
}

static void run_detach(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    if (c->volume->vacuum == c->run)
        vacuum_attach(c->volume, NULL);
}

static void run_unhold(struct writer_cmd *cmd)
{
    append_queue_unhold(call_of(cmd)->volume);
}

/* Bytes are freed and its end is not reached: it takes writes again. */
static void unseal(struct volume *v, uint64_t before, uint64_t after)
{
    uint64_t freed = before > after ? before - after : 0;

    if (freed * 100 <= before * UNSEAL_PERCENT || v->append_pos >= volume_stop_bytes(v))
        return;
    volume_clear_no_write(v, VOLUME_SEALED);
}

/* The map in the folder is complete up to here, should the next start find it trustworthy. */
static void commit_map(const struct vacuum *r)
{
    struct needle_map_checkpoint ckp = {
        .idx_rows = r->idx_bytes / idx_row_bytes(r->volume->offset_width),
        .dat_bytes = r->dat_bytes,
        .generation = r->sb.compact_revision,
    };

    needle_map_begin(r->map);
    if (needle_map_commit(r->map, &ckp) != 0)
        log_warning("the leveldb map of '%s' will be rebuilt at the next start", r->volume->base);
}

/* A stub may be younger than any record that the replica had. */
static void note_stub_times(const struct vacuum *r)
{
    struct volume *v = r->volume;

    v->last_append_ns = max_u64(v->last_append_ns, r->newest_stub_ns);
    atomic_store(&v->last_append_seen_ns, v->last_append_ns);
    if (vacuum_seeds(r))
        expiry_begin(v, r->idx_bytes);
}

/* The copy is the volume from here on. */
static void run_publish(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);
    struct vacuum *r = c->run;
    struct volume *v = c->volume;
    uint64_t before = v->append_pos + v->saved_bytes;

    CHECK(r->state == VACUUM_COMMITTING && v->appends.held);
    disk_close(&v->idx_fd);
    volume_index_attach(v, r->idx_fd, r->idx_bytes, r->idx_crc);
    expiry_moved(v, r->idx_bytes);
    if (r->conversion != NULL)
        note_stub_times(r);
    vacuum_digest_publish(r);
    r->idx_fd = r->dat_fd = -1;
    /* The rest of it stays what it was, and loops look at that. */
    pthread_mutex_lock(&v->lock);
    v->sb.compact_revision = r->sb.compact_revision;
    v->sb.extra_bytes = r->sb.extra_bytes;
    v->sb.shard_set_id = r->sb.shard_set_id;
    v->sb.table_bytes = r->sb.table_bytes;
    v->conversion_shard_set = c->rc != 0 ? r->gen->shard_set : 0; /* a crash may still bring the old files back */
    pthread_mutex_unlock(&v->lock);
    v->append_pos = r->dat_bytes;
    v->saved_bytes = r->saved_bytes;
    v->preallocated_bytes = 0;
    volume_appends_moved(&v->appends, r->dat_bytes);
    atomic_store_explicit(&v->dat_bytes, r->dat_bytes, memory_order_relaxed);
    if (r->map_in_folder) {
        commit_map(r);
        v->ldb_other = !v->ldb_other;
    }
    c->gen->deferred = r->deferred;
    version_table_remove(v);
    version_builder_install(r->versions, c->gen);
    volume_publish(v, c->gen);
    r->map = NULL;
    r->deferred = NULL;
    v->vacuum = NULL;
    if (c->rc != 0)
        volume_set_no_write(v, VOLUME_DAMAGED, "the swap of its files was interrupted: the next start finishes it");
    else
        /* Before the first write: what a power cut tears of that is then known to be behind what was acknowledged, even where the
         * copy is empty and there is no row to tell.  One that fails says so, and is tried again later. */
        (void)volume_index_checkpoint(v);
    unseal(v, before, r->dat_bytes + r->saved_bytes);
    if (r->conversion != NULL)
        shared_changed(v->shared);
    append_queue_unhold(v);
}

static void run_preallocated(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);

    c->volume->preallocated_bytes = c->bytes;
}

/* What an attempt that ran out on the way was given: with nothing of the volume under way, since the file is cut. */
static void run_give_back(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);
    struct volume *v = c->volume;

    if (volume_gen_peek(v) != c->gen)
        return; /* it is closed, or another copy has its place */
    c->rc = volume_cut(v, c->gen->fd, v->append_pos);
    if (c->rc != 0)
        log_warning("cannot release the preallocated space of '%s.dat': %s", v->base, strerror(errno));
}

/* Leaves nothing behind.  The volume is free for another run only after the files are gone. */
static void give_up(struct vacuum *r)
{
    struct volume *v = r->volume;

    vacuum_remove_copy(r);
    (void)on_writer(v, r, run_detach);
    vacuum_run_free(r);
}

/* ---- compact ---- */

/* What the copy may need, without what is written meanwhile. */
static uint64_t copy_bytes(const struct vacuum *r)
{
    struct needle_map_stats stats;

    needle_map_stats(r->gen->map, &stats);
    return SUPERBLOCK_BYTES + stats.live_bytes +
           stats.live_count * (NEEDLE_TOMBSTONE_MAX + NEEDLE_ALIGN + IDX_ROW_BYTES_MAX);
}

/* The free space of statvfs() leaves out the blocks that are reserved for root, which an earlier release may have begun to use. */
static bool can_allocate(const struct disk_location *loc, uint64_t bytes)
{
    int fd = -1;
    bool can = disk_open_unnamed(loc->dir, &fd) == 0 && disk_preallocate(fd, 0, bytes) == 0;

    disk_close(&fd);
    return can;
}

/* A disk with room to spare keeps its reserve and some more.  On a full one the last bytes are for this: the copy gives back more
 * than it takes, and without it nothing ever would. */
static int check_room(struct vacuum *r, uint64_t need, struct vacuum_outcome *out)
{
    struct disk_location *loc = r->volume->location;
    struct disk_space space;
    uint64_t reserve = location_ballast_bytes(loc);

    (void)trash_dir_prepare(loc, need);
    int rc = disk_space(loc->dir, &space);

    if (rc == 0 && space.free_bytes < need && space.free_bytes + reserve + atomic_load(&loc->trash_bytes) >= need) {
        trash_dir_evict(loc, need);
        rc = disk_space(loc->dir, &space);
    }
    if (rc != 0 || space.free_bytes >= need + ROOM_MARGIN_BYTES)
        return rc;
    if (space.free_bytes < need && r->late.is_used && can_allocate(loc, need))
        return 0;
    if (space.free_bytes + reserve >= need) {
        if (space.free_bytes < need && !r->has_ballast)
            r->has_ballast = location_ballast_lend(loc, need - space.free_bytes);
        log_info("vacuum of '%s' with the last %" PRIu64 " bytes of '%s', %" PRIu64 " of them reserved for this: its copy may "
                 "need %" PRIu64,
                 r->volume->base, space.free_bytes + reserve, loc->dir_as_given, reserve, need);
        return 0;
    }
    (void)snprintf(out->why, sizeof out->why,
                   "no space left: the copy may need %" PRIu64 " bytes, %" PRIu64 " are free and %" PRIu64 " reserved for it", need,
                   space.free_bytes, reserve);
    return DFS_ENOSPC;
}

/* What an in-place vacuum may need: the new index, the map of the deferred records, and one step of copying them. A record that
 * has become a stub has its entry already, and leaves a gap as a deleted one does. */
static uint64_t in_place_bytes(const struct vacuum *r, uint64_t stub_count)
{
    struct needle_map_stats stats;

    needle_map_stats(r->gen->map, &stats);
    uint64_t count = stats.live_count - min_u64(stats.live_count, stub_count);

    return count * idx_row_bytes(r->volume->offset_width) +
           min_u64(count, stats.deleted_count + stub_count + 1) * DEFERRED_EXTENT_BYTES + deferred_copy_room();
}

/* Whether writing that much beside the deleted files would cost the trash some of them, or older ones. */
static bool crowds_out_trash(struct volume *v, uint64_t bytes)
{
    struct volume_info info;

    volume_info_get(v, &info);
    return volume_has_trash(v) && trash_dir_capacity(v->location) > 0 &&
           bytes + info.deleted_bytes + info.delete_count * VERSION_ENTRY_BYTES > trash_dir_spare_bytes(v->location);
}

/* A whole copy is preferred, because other programs can read the files at any time. It may take half of the room: the rest
 * is for the deletes and writes that go on meanwhile. A file with other hard links would keep its blocks, and must not change.
 * If it returns true, it has filled *space. */
static bool works_in_place(const struct vacuum *r, uint64_t whole_bytes, uint64_t least_bytes, struct disk_space *space)
{
    struct stat st;

    return least_bytes < whole_bytes && disk_space(r->volume->location->dir, space) == 0 &&
           (whole_bytes > deferred_copy_spare_bytes(r->volume, space) || crowds_out_trash(r->volume, whole_bytes)) &&
           disk_fstat(r->gen->fd, &st) == 0 && st.st_nlink == 1;
}

/* The index of an in-place vacuum may take half of the free space too. A larger one is written late. */
static int make_room(struct vacuum *r, struct vacuum_outcome *out)
{
    struct disk_space space;
    uint64_t whole_bytes = copy_bytes(r), least_bytes = in_place_bytes(r, 0);

    r->defers = works_in_place(r, whole_bytes, least_bytes, &space);
    if (!r->defers)
        return check_room(r, whole_bytes, out);
    r->late.is_used = 2 * (least_bytes - deferred_copy_room()) + deferred_copy_room() > space.free_bytes;
    return check_room(r, r->late.is_used ? deferred_copy_room() + SMALL_FILES_BYTES : least_bytes, out);
}

/* Until little enough is left that writes may wait for the rest, or writes come as fast as we copy. */
static int catch_up(struct vacuum *r)
{
    int rc = 0;

    for (int i = 0; i < ROUNDS_MAX && rc == 0; i++) {
        rc = on_writer(r->volume, r, run_look);
        if (rc != 0 || r->idx_end == r->idx_done)
            break;
        rc = vacuum_copy_tail(r);
        if (r->dat_end - r->dat_end_before < LAST_ROUND_BYTES)
            break;
    }
    return rc;
}

static int compact(struct vacuum *r, struct vacuum_outcome *out)
{
    int rc = make_room(r, out);

    if (rc == 0)
        rc = vacuum_copy_open(r);
    if (rc == 0)
        rc = vacuum_copy_live(r);
    if (rc == 0)
        rc = vacuum_copy_dead(r, false);
    if (rc == 0)
        rc = catch_up(r);
    if (rc == 0)
        rc = vacuum_copy_flush(r);
    return rc;
}

static int finish_in_place(struct volume *v, struct vacuum_outcome *out)
{
    int rc = deferred_copy_finish(v);

    if (rc != 0 && out != NULL)
        (void)snprintf(out->why, sizeof out->why, "its in-place vacuum is unfinished, and goes on by itself: %s",
                       rc == DFS_EBUSY ? "a client still reads the old file" : dfs_err_text(rc));
    return rc;
}

static void count_step(struct vacuum_metrics *m, int rc, uint64_t start_ns)
{
    metric_add(rc == 0 ? &m->succeeded : &m->failed, 1);
    metric_observe_ns(&m->seconds, clock_mono_ns() - start_ns);
}

int store_vacuum_compact(struct store *s, uint32_t volume_id, uint64_t token, int (*progress)(void *arg, uint64_t bytes),
                         void *arg, struct vacuum_outcome *out)
{
    struct volume *v = store_get(s, volume_id);
    struct vacuum *r = NULL;
    uint64_t start_ns = clock_mono_ns(), before, after;
    struct vacuum_outcome told = {0};
    int rc;

    if (out != NULL)
        *out = told;
    if (v == NULL)
        return DFS_ENOVOLUME;
    rc = finish_in_place(v, out);
    if (rc == 0)
        rc = vacuum_run_new(v, &r);
    if (rc != 0) {
        volume_unref(v);
        return rc;
    }
    r->token = token;
    r->progress = progress;
    r->progress_arg = arg;
    rc = on_writer(v, r, run_start);
    if (rc == DFS_EUNSUPPORTED && out != NULL)
        (void)snprintf(out->why, sizeof out->why, "the volume is erasure-coded, so its garbage is freed when it is encoded again");
    if (rc != 0) {
        vacuum_run_free(r);
        volume_unref(v);
        return rc;
    }
    rc = compact(r, &told);
    if (out != NULL)
        *out = told;
    /* Its argument lives as long as this call; the commit copies too, for another caller. */
    r->progress = NULL;
    r->progress_arg = NULL;
    before = r->dat_end;
    after = r->dat_bytes;
    bool is_in_place = r->deferred != NULL;

    if (rc == 0) /* Once the run is ready, the writer thread may free it. */
        rc = on_writer(v, r, run_ready);
    count_step(&s->compactions, rc, start_ns);
    if (rc != 0) {
        log_warning("vacuum of '%s' aborted after %" PRIu64 " bytes: %s", v->base, after,
                    told.why[0] != '\0' ? told.why : dfs_err_text(rc));
        give_up(r);
    } else {
        log_info("vacuum of '%s': %" PRIu64 " of %" PRIu64 " bytes %s in %" PRIu64 " ms", v->base, after, before,
                 is_in_place ? "prepared for copying in place" : "copied", (clock_mono_ns() - start_ns) / 1000000);
    }
    volume_unref(v);
    return rc;
}

/* ---- commit ---- */

/* With writes held.  *c says what became of it; the volume is let go in any case. */
static int swap_held(struct vacuum *r, struct vacuum_call *c)
{
    struct superblock sb;
    bool swapped = false;
    int rc = vacuum_copy_tail(r);

    if (rc == 0)
        rc = vacuum_copy_flush(r);
    if (rc == 0 && !vacuum_seeds(r))
        rc = vacuum_copy_verify(r);
    pthread_mutex_lock(&r->volume->lock);
    sb = r->volume->sb;
    pthread_mutex_unlock(&r->volume->lock);
    if (rc == 0)
        rc = vacuum_copy_superblock(r, &sb);
    if (rc == 0)
        rc = on_writer_at_once(c, run_save_digest);
    if (rc == 0)
        rc = volume_gen_new(r->volume, r->dat_fd, r->map, r->sb.compact_revision, r->dat_bytes, &c->gen);
    if (rc == 0) {
        volume_gen_set_table(c->gen, &r->sb, r->saved_bytes);
        atomic_store(&r->volume->swapping, true);
        rc = late_index_write(r);
        if (rc == 0)
            rc = vacuum_swap_files(r, &swapped);
        if (!swapped) {
            late_index_roll_back(r);
            /* The generation was never seen: its parts stay the run's. */
            c->gen->fd = -1;
            c->gen->map = NULL;
            volume_gen_unref(c->gen);
        }
    }
    c->rc = rc;
    (void)on_writer_at_once(c, swapped ? run_publish : run_unhold);
    atomic_store(&r->volume->swapping, false);
    return rc;
}

/* Room for it to grow into again, if the disk has that and its reserve. */
static void preallocate(struct volume *v, uint64_t bytes)
{
    struct vacuum_call c = {.cmd = {.run = run_give_back, .volume = v}, .volume = v, .bytes = bytes};
    int rc;

    if (bytes == 0 && atomic_load(&v->shared->preallocates)) /* one that was full has given its room back */
        bytes = shared_size_limit(v->shared);
    if (bytes == 0 || (atomic_load(&v->no_write) & VOLUME_SEALED) != 0 || collection_holds_journals(volume_role(v)))
        return;
    c.bytes = bytes = volume_room_bytes(v, bytes);
    if (atomic_load_explicit(&v->dat_bytes, memory_order_relaxed) >= bytes)
        return; /* none is left of it */
    c.gen = volume_gen_ref(v);
    if (c.gen == NULL)
        return;
    rc = volume_preallocate(v->location, c.gen->fd, bytes);
    if (rc == 0)
        (void)on_writer_at_once(&c, run_preallocated);
    else if (rc != DFS_EFULL && rc != DFS_EUNSUPPORTED) /* those took nothing */
        writer_run(v->location->inbox, &c.cmd);
    volume_gen_unref(c.gen);
}

/* The holders are asked before writes are held, because they may be slow to respond. */
static int confirm_and_hold(struct vacuum *r)
{
    const struct conversion *c = r->conversion;

    for (int attempt = 1;; attempt++) {
        int rc = c->confirm(c->arg);

        if (rc != 0)
            return rc;
        rc = on_writer(r->volume, r, run_hold);
        if (rc != DFS_EBUSY || attempt == HOLD_ATTEMPTS)
            return rc;
        if (vacuum_is_in_wrong_role(r))
            return DFS_ESTALE;
        clock_sleep_ms(HOLD_RETRY_MS);
        rc = vacuum_breathe(r, 0);
        if (rc == 0)
            rc = catch_up(r);
        if (rc != 0)
            return rc;
    }
}

static int commit(struct vacuum *r, struct vacuum_call *c)
{
    int rc = catch_up(r);

    if (rc == 0)
        rc = vacuum_copy_flush(r);
    /* Most of it now, so that the sync under the hold has little to do. */
    if (rc == 0)
        rc = disk_sync(r->dat_fd);
    if (rc == 0)
        rc = disk_sync(r->idx_fd);
    if (rc == 0)
        rc = catch_up(r);
    if (rc == 0)
        rc = r->conversion != NULL ? confirm_and_hold(r) : on_writer(r->volume, r, run_hold);
    if (rc != 0)
        return rc;
    r->hurry = true;
    return swap_held(r, c);
}

/* Frees the run, and then copies its deferred records unless the swap has failed with swap_rc. That needs the run's ballast too. */
static int end_published_run(struct vacuum *r, int swap_rc, struct vacuum_outcome *out)
{
    struct volume *v = r->volume;
    bool has_ballast = r->has_ballast;

    r->has_ballast = false;
    vacuum_run_free(r);
    vacuum_wait_for_old(v);
    int rc = swap_rc == 0 ? finish_in_place(v, out) : swap_rc;

    if (has_ballast)
        location_ballast_take_back(v->location);
    return rc;
}

/* Tells the caller, and the log, why nothing was done. */
static void refuse(const struct vacuum_call *c, const char *what, struct vacuum_outcome *out)
{
    struct vacuum_outcome refused = {0};
    char there[64] = "there is no finished copy";

    if (c->found && c->token != 0 && c->found_token != c->token)
        (void)snprintf(there, sizeof there, "the existing copy belongs to run %016" PRIx64, c->found_token);
    (void)snprintf(refused.why, sizeof refused.why,
                   "the %s of run %016" PRIx64 " of the vacuum of volume %" PRIu32 " is rejected: %s", what, c->token,
                   c->volume->id, there);
    log_warning("%s", refused.why);
    if (out != NULL)
        *out = refused;
}

int store_vacuum_commit(struct store *s, uint32_t volume_id, uint64_t token, struct vacuum_outcome *out)
{
    struct volume *v = store_get(s, volume_id);
    struct vacuum_call c = {.volume = v, .token = token};
    uint64_t start_ns = clock_mono_ns(), before, after;
    int rc;

    if (out != NULL)
        *out = (struct vacuum_outcome){0};
    if (v == NULL)
        return DFS_ENOVOLUME;
    c.cmd = (struct writer_cmd){.run = run_take, .volume = v};
    writer_run(v->location->inbox, &c.cmd);
    rc = c.rc;
    if (rc != 0) {
        refuse(&c, "commit", out);
        count_step(&s->commits, rc, start_ns);
        volume_unref(v);
        return rc;
    }
    rc = commit(c.run, &c);
    count_step(&s->commits, rc, start_ns);
    before = c.run->dat_end;
    after = c.run->dat_bytes;
    if (c.run->map != NULL) { /* not published */
        log_warning("vacuum of '%s' not committed: %s", v->base, dfs_err_text(rc));
        give_up(c.run);
    } else {
        log_info("vacuum of '%s' committed: %" PRIu64 " bytes, %" PRIu64 " before, revision %u, %" PRIu64 " corrupt", v->base,
                 after, before, c.run->sb.compact_revision, c.run->corrupt);
        rc = end_published_run(c.run, rc, out);
    }
    if (rc == 0)
        preallocate(v, c.bytes);
    if (out != NULL) {
        out->dat_bytes = atomic_load_explicit(&v->dat_bytes, memory_order_relaxed);
        out->read_only = !volume_writable(v);
    }
    volume_unref(v);
    return rc;
}

/* ---- convert ---- */

/* Shards that are offline usually return, but a conversion may also be the only way to get away from lost ones. */
static int save_dead_stubs(struct vacuum *r, struct vacuum_outcome *out)
{
    uint64_t *since_ms = &r->gen->outage_since_ms;
    int rc = vacuum_copy_dead(r, false);

    if (rc != DFS_EUNAVAILABLE) {
        *since_ms = 0;
        return rc;
    }
    uint64_t now_ms = clock_mono_ms() | 1;

    if (*since_ms == 0)
        *since_ms = now_ms;
    if (now_ms - *since_ms >= r->conversion->outage_wait_ms)
        return vacuum_copy_dead(r, true);
    (void)snprintf(out->why, sizeof out->why, "it waits for its earlier shards, which have deleted files that undo may need");
    return rc;
}

/* How much room the records need is known only when the table is written. Those that were written since the encode began may be
 * larger than any reserve, so they are copied in place if necessary. */
static int make_room_behind_table(struct vacuum *r, struct vacuum_outcome *out)
{
    struct disk_space space;
    uint64_t whole_bytes = copy_bytes(r), least_bytes;
    int rc = convert_measure_expansion(r, &least_bytes);

    if (rc != 0)
        return rc;
    whole_bytes -= min_u64(whole_bytes, r->saved_bytes);
    least_bytes += in_place_bytes(r, vacuum_copy_rows(r));
    r->defers = works_in_place(r, whole_bytes, least_bytes, &space);
    return check_room(r, r->defers ? least_bytes : whole_bytes, out);
}

static int copy_behind_table(struct vacuum *r, struct vacuum_outcome *out)
{
    int rc = make_room_behind_table(r, out);

    if (rc == 0)
        rc = convert_expand_stubs(r);
    if (rc == 0)
        rc = vacuum_copy_live(r);
    return rc == 0 ? save_dead_stubs(r, out) : rc;
}

/* A full disk gives up its trash and its reserve for the table too. */
static int check_room_for_table(struct vacuum *r, struct vacuum_outcome *out)
{
    struct needle_map_stats stats;

    needle_map_stats(r->gen->map, &stats);
    return check_room(r, SUPERBLOCK_CODED_BYTES + stats.live_count * (SUPERBLOCK_STUB_BYTES + IDX_ROW_BYTES_MAX), out);
}

/* A seed leaves all entries of the replica to the catching up. */
static int convert(struct vacuum *r, struct vacuum_outcome *out)
{
    int rc = vacuum_breathe(r, 0);

    if (rc == 0)
        rc = check_room_for_table(r, out);
    if (rc == 0)
        rc = vacuum_copy_open(r);
    if (rc == 0)
        rc = convert_write_table(r);
    if (rc == 0)
        rc = vacuum_seeds(r) ? vacuum_copy_flush(r) : copy_behind_table(r, out);
    if (rc == 0)
        rc = convert_digest_begin(r);
    return rc == 0 ? on_writer(r->volume, r, run_ready) : rc;
}

static int convert_and_commit(struct vacuum *r, struct vacuum_outcome *out)
{
    struct volume *v = r->volume;
    struct vacuum_call c = {.volume = v, .run = r};
    int rc = convert(r, out);

    if (rc == 0)
        rc = commit(r, &c);
    if (c.gen == NULL || r->map != NULL) { /* not published */
        give_up(r);
        return rc;
    }
    log_info("'%s' is converted: %" PRIu64 " stubs in %" PRIu64 " bytes, %" PRIu64 " before, revision %u", v->base,
             r->sb.table_bytes / SUPERBLOCK_STUB_BYTES, r->dat_bytes, r->dat_end, r->sb.compact_revision);
    (void)end_published_run(r, rc, NULL); /* the replica is converted, and store_vacuum_resume() finishes the copy */
    return rc;
}

int store_convert(struct store *s, const struct conversion *c, struct vacuum_outcome *out)
{
    struct volume *v = store_get(s, c->volume_id);
    struct vacuum *r = NULL;
    int rc = v != NULL ? vacuum_run_new(v, &r) : DFS_ENOVOLUME;

    *out = (struct vacuum_outcome){0};
    if (rc != 0) {
        volume_unref(v);
        return rc;
    }
    r->token = rand_u64() | 1;
    r->conversion = c;
    r->progress = c->progress;
    r->progress_arg = c->arg;
    rc = on_writer(v, r, run_start);
    if (rc == 0)
        rc = convert_and_commit(r, out);
    else
        vacuum_run_free(r);
    out->dat_bytes = atomic_load_explicit(&v->dat_bytes, memory_order_relaxed);
    out->read_only = !volume_writable(v);
    volume_unref(v);
    return rc;
}

/* ---- the rest ---- */

/* No holes are punched into a volume during its vacuum, so the writes of that time must fit into the free space. */
static bool can_pause_punching(struct disk_location *loc, uint64_t live_bytes)
{
    struct disk_space space;

    disk_location_space(loc, &space);
    return space.free_bytes >= min_free_bytes(disk_location_min_free(loc), space.total_bytes) + 2 * live_bytes;
}

static bool needs_slot(struct volume *v)
{
    uint64_t limit = shared_size_limit(v->shared);
    uint64_t few_slots = min_u64(disk_location_max_volumes(v->location) / 4, FEW_SLOTS_MAX);

    return atomic_load(&v->dat_bytes) >= limit - limit / 4 && !atomic_load(&v->location->low_space) &&
           disk_location_free_slots(v->location) <= few_slots;
}

/* Holes free the space of dead records, so only what punching leaves is worth a copy.  But a volume also fills by its length, and
 * its successor needs a slot. */
static double garbage_beside_holes(struct volume *v, const struct volume_info *info, double dead_ratio)
{
    uint64_t limit = shared_size_limit(v->shared), live_bytes = info->file_bytes - info->deleted_bytes;
    bool is_worth_shortening = info->dat_bytes >= limit - limit / 16 || live_bytes <= PUNCHED_CHEAP_COPY_BYTES;
    uint64_t left = info->deleted_bytes - min_u64(info->deleted_bytes, info->freed_bytes);

    if ((dead_ratio >= PUNCHED_GARBAGE_RATIO && is_worth_shortening && can_pause_punching(v->location, live_bytes)) ||
        needs_slot(v))
        return dead_ratio;
    struct volume_gen *g = volume_gen_ref(v);

    if (g != NULL && atomic_load(&g->punch.has_run))
        left = atomic_load(&g->punch.left_bytes);
    volume_gen_unref(g);
    return left == 0 ? 0 : (double)left / (double)(live_bytes + left);
}

static int check_garbage(struct store *s, uint32_t volume_id, bool spares_content, double *garbage_ratio)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_info info;

    if (v == NULL)
        return DFS_ENOVOLUME;
    volume_info_get(v, &info);
    *garbage_ratio = info.file_bytes == 0 || info.shard_set != 0 ? 0 : (double)info.deleted_bytes / (double)info.file_bytes;
    bool counts_holes_as_free = spares_content ? collection_may_have_holes(info.role) : info.role == COLLECTION_JOURNAL_DATA;

    if (counts_holes_as_free && info.shard_set == 0)
        *garbage_ratio = garbage_beside_holes(v, &info, *garbage_ratio);
    volume_unref(v);
    return 0;
}

int store_vacuum_check(struct store *s, uint32_t volume_id, double *garbage_ratio)
{
    return check_garbage(s, volume_id, false, garbage_ratio);
}

int store_vacuum_check_beside_holes(struct store *s, uint32_t volume_id, double *garbage_ratio)
{
    return check_garbage(s, volume_id, true, garbage_ratio);
}

bool store_vacuum_saves_slot(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    bool saves = v != NULL && needs_slot(v);

    volume_unref(v);
    return saves;
}

static bool has_recent_changes(struct volume *v, const struct volume_info *info)
{
    return info->last_modified_s >= trash_dir_horizon_ns(v) / NS_PER_S;
}

bool store_vacuum_fills_trash(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_info info;

    if (v == NULL)
        return false;
    volume_info_get(v, &info);
    bool fills = volume_has_trash(v) && has_recent_changes(v, &info);

    volume_unref(v);
    return fills;
}

/* The content of S3 has spent its time in the trash of S3 before its needles are deleted. */
bool store_vacuum_endangers_undo(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_info info;

    if (v == NULL)
        return false;
    volume_info_get(v, &info);
    bool endangers = info.role == COLLECTION_USER && (info.no_write & VOLUME_DISK_LOW) == 0 &&
                     has_recent_changes(v, &info) && crowds_out_trash(v, 0);

    volume_unref(v);
    return endangers;
}

static void run_cleanup(struct writer_cmd *cmd)
{
    struct vacuum_call *c = call_of(cmd);
    struct vacuum *r = c->volume->vacuum;

    note_found(c);
    if (r == NULL)
        c->rc = vacuum_remove_files(c->volume->base);
    else if (!is_meant(r, c->token))
        c->rc = DFS_ESTALE;
    else if (r->state == VACUUM_COMMITTING)
        c->rc = DFS_EBUSY;
    else
        vacuum_drop(c->volume);
}

int store_vacuum_cleanup(struct store *s, uint32_t volume_id, uint64_t token, struct vacuum_outcome *out)
{
    struct volume *v = store_get(s, volume_id);
    struct vacuum_call c = {.volume = v, .token = token};

    if (out != NULL)
        *out = (struct vacuum_outcome){0};
    if (v == NULL)
        return DFS_ENOVOLUME;
    c.cmd = (struct writer_cmd){.run = run_cleanup, .volume = v};
    writer_run(v->location->inbox, &c.cmd);
    if (c.rc == DFS_ESTALE)
        refuse(&c, "cleanup", out);
    volume_unref(v);
    return c.rc;
}
