/* Opening a volume that is there: its files, how they are to be read, and making it known.  What the rows say is checked
 * by volume_straight.c, and where they do not cover the data by volume_repair.c. */
#include "volume/engine/open/volume_load.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/file_error.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/records/store_expiry.h"
#include "volume/engine/records/stub_table.h"

/* Rows at either end of an .idx whose records are looked at to tell its width. */
#define WIDTH_SAMPLES 32u
/* So many of them, and none agrees with its record: no damage does that, it is the index of another volume. */
#define FOREIGN_ROWS 8u
/* A repair that lacked space is not tried again for less additional space than this. */
#define REOPEN_GAIN_MIN_BYTES ((uint64_t)256 << 10)

/* ---- files ---- */

/* The reason of a volume has no room for the remedy. */
static void log_if_denied(const struct load *l, const char *path, int rc)
{
    if (rc == DFS_EACCES)
        log_warning("cannot open '%s': %s", path, phrase_file_error(l->v->location->dir, path, rc).text);
}

/* For reading and writing, or where that may not be for reading alone.  The mode says what may be, also to root, whom the
 * kernel does not refuse. */
static int open_file(struct load *l, const char *suffix, int *fd)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc;

    (void)volume_path(l->v, suffix, path);
    if (l->v->index_in_dir_idx && l->can_write) {
        load_remark(l, true, "its index could not be moved here from -dir.idx: fix the cause in the log, and mount it again");
        l->can_write = false;
    }
    bool sealed = l->v->index_in_dir_idx || (disk_stat(path, &st) == 0 && S_ISREG(st.st_mode) && !disk_mode_writable(&st));
    if (sealed)
        volume_set_no_write(l->v, VOLUME_PROTECTED, NULL);
    rc = sealed || l->v->location->read_only ? DFS_EREADONLY : disk_open(path, O_RDWR, fd);
    if (!dfs_err_is_unwritable(rc))
        return rc;
    log_if_denied(l, path, rc);
    if (l->can_write)
        load_remark(l, true, "'%s' is read-only: it had no write permission when it was opened", path);
    l->can_write = false;
    return disk_open(path, O_RDONLY, fd);
}

static int open_deferred(struct load *l)
{
    int rc = load_reopen_deferred(l->v, l->fd, l->can_write, &l->sb, &l->deferred);

    if (rc == 0)
        return 0;
    return load_broken(l, rc, "the in-place vacuum of '%s' cannot be continued: %s", l->v->base,
                       rc == DFS_ECORRUPT ? "its .cpo or .cpm file is missing or damaged" : dfs_err_text(rc));
}

static int open_dat(struct load *l)
{
    struct stat st;
    int rc = open_file(l, ".dat", &l->fd);

    if (rc == 0)
        rc = disk_fstat(l->fd, &st);
    if (rc != 0)
        return load_broken(l, rc, "cannot open '%s.dat': %s", l->v->base, strerror(errno));
    if (!S_ISREG(st.st_mode))
        return load_broken(l, DFS_EINVAL, "'%s.dat' is not a regular file", l->v->base);
    rc = open_deferred(l);
    if (rc != 0)
        return rc;
    l->dat_bytes = (uint64_t)st.st_size;
    l->modified_s = (uint64_t)st.st_mtim.tv_sec;
    if ((uint64_t)st.st_blocks * 512 >= l->dat_bytes + (uint64_t)st.st_blksize) /* more than the rest of its last block */
        l->preallocated_bytes = (uint64_t)st.st_blocks * 512;
    load_read_vif(l);
    return load_read_superblock(l);
}

/* Whether a file of the volume's erasure-coded form is beside it or in -dir.idx.  path is where it was found. */
static bool find_shard_file(const struct volume *v, const char *suffix, char *path, struct stat *st)
{
    return disk_stat(volume_path(v, suffix, path), st) == 0 ||
           (v->shared->options.dir_idx != NULL && disk_stat(volume_path_in_dir_idx(v, suffix, path), st) == 0);
}

/* SeaweedFS has made shards of it, or moved it to a remote tier, and would serve those: what is written here would be lost there.
 * Files that were deleted from the shards would be back. */
static int look_elsewhere(struct load *l)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    if (find_shard_file(l->v, ".ecj", path, &st) && st.st_size > 0)
        return load_broken(l, DFS_EUNSUPPORTED, "'%s' lists files that were deleted from the volume's erasure-coded shards", path);
    if (find_shard_file(l->v, ".ecx", path, &st))
        load_remark(l, true, "the volume also has erasure-coded shards ('%s'), so its .dat is read-only", path);
    else if (l->vif.remote)
        load_remark(l, true, "according to its .vif the volume was moved to a remote tier, so its local data is read-only");
    else
        return 0;
    l->can_write = false;
    return 0;
}

static int open_idx(struct load *l)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = open_file(l, ".idx", &l->idx_fd);

    if (rc == DFS_ENOTFOUND && !l->v->index_in_dir_idx) {
        if (l->dat_bytes > l->first_pos)
            load_remark(l, false, "'%s.idx' is missing: it is rebuilt from the .dat", l->v->base);
        return 0;
    }
    if (rc == 0)
        rc = disk_size(l->idx_fd, &l->idx_bytes);
    if (rc != 0)
        return load_broken(l, rc, "cannot open '%s': %s", volume_path(l->v, ".idx", path), strerror(errno));
    return 0;
}

/* ---- how wide are the rows? ---- */

/* Of rows at both ends: how many point at a record that agrees.  *looked (may be NULL): how many records were compared. */
static unsigned width_score(struct load *l, unsigned width, unsigned enough, unsigned *looked)
{
    uint64_t rows = l->idx_bytes / idx_row_bytes(width);
    unsigned score = 0, compared = 0;

    for (uint64_t i = 0; i < rows && score < enough; i++) {
        struct needle_header h;
        struct idx_row row;

        if (i == WIDTH_SAMPLES && rows > 2 * WIDTH_SAMPLES)
            i = rows - WIDTH_SAMPLES;
        if (load_row_at(l, width, i, &row) != 0)
            break;
        if (row.offset.units8 == 0 || needle_offset_bytes(row.offset) + NEEDLE_HEADER_BYTES > l->dat_bytes)
            continue;
        compared++;
        if (dat_scan_header(&l->scan, needle_offset_bytes(row.offset), &h) == 0 && idx_row_agrees(&row, &h))
            score++;
    }
    if (looked != NULL)
        *looked = compared;
    return score;
}

static unsigned default_width(const struct load *l)
{
    if (l->vif.offset_width != 0)
        return l->vif.offset_width;
    /* The makers of older versions know no other. */
    return l->sb.version == NEEDLE_V3 ? l->v->shared->options.offset_width : 4;
}

static void choose_width(struct load *l)
{
    unsigned said = l->vif.offset_width, four, five, looked = 0;

    l->width_out = l->width = default_width(l);
    if (l->idx_bytes == 0 || (said != 0 && width_score(l, said, 1, &looked) > 0))
        return;
    four = width_score(l, 4, 2 * WIDTH_SAMPLES, NULL);
    five = width_score(l, 5, 2 * WIDTH_SAMPLES, NULL);
    if (four == five && said == 0 && l->idx_bytes <= IDX_PIECE_BYTES) {
        /* Only rows that point at nothing (tombstones without a place): what the bytes look like. */
        uint8_t *buf = malloc(l->idx_bytes);
        unsigned guess = 0;

        if (buf != NULL && disk_read(l->idx_fd, buf, l->idx_bytes, 0, NULL) == 0)
            guess = idx_guess_width(bytes_of(buf, l->idx_bytes), l->sb.version, l->dat_bytes);
        free(buf);
        four += guess == 4;
        five += guess == 5;
    }
    if (four == five) {
        if (said != 0 && (four != 0 || looked < FOREIGN_ROWS))
            return; /* nothing speaks against it */
        l->width = 0;
        load_remark(l, false,
                    said != 0 ? "'%s.idx' belongs to other data: it is rebuilt from the .dat"
                              : "the entries of '%s.idx' fit neither offset width: it is rebuilt from the .dat",
                    l->v->base);
        return;
    }
    l->width = four > five ? 4 : 5;
    if (said == 0)
        l->width_out = l->width;
    else if (said != l->width)
        load_remark(l, false, "'%s.vif' specifies offsets of %u bytes, but the .idx uses %u: the .idx is rewritten", l->v->base,
                    said, l->width);
}

/* ---- the end of it ---- */

static int create_empty_idx(struct load *l)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    (void)snprintf(path, sizeof path, "%s.idx", l->v->base);
    rc = disk_open(path, O_RDWR | O_CREAT | O_EXCL, &l->idx_fd);
    if (rc == DFS_ENOSPC) {
        l->lacks_room = true;
        load_remark(l, true, "'%s' cannot be created: %s", path, dfs_err_text(rc));
        return 0;
    }
    return rc == 0 ? disk_sync_folder(l->v->location->dir) : rc;
}

/* Version 3 without a .vif: the width had to be found out from the bytes, and is written down for the next time. */
static void write_missing_vif(struct load *l)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume_vif vif = l->vif;
    bool missing = l->vif.offset_width == 0 && l->sb.version == NEEDLE_V3;
    bool wrong = (l->vif.offset_width != 0 && l->vif.offset_width != l->width_out) || l->vif.integrity == JSON_CORRECTED;

    if ((!missing && !wrong) || l->damaged || !l->can_write)
        return;
    (void)snprintf(path, sizeof path, "%s.vif", l->v->base);
    volume_vif_protect(&vif, &l->sb);
    vif.offset_width = l->width_out;
    if (volume_vif_write(path, &vif) != 0)
        log_warning("cannot write '%s': %s", path, strerror(errno));
}

/* The second attempt follows at once, with the directory's reserve. Each later failure raises the demand by a quarter, so that the
 * attempts end if the cause is not the free space. */
static void plan_reopening(const struct load *l)
{
    struct volume *v = l->v;
    struct disk_space space = {0};
    uint64_t demanded = atomic_exchange(&v->reopen_free_bytes, 0);

    if (demanded != 0 && !l->damaged)
        volume_clear_no_write(v, VOLUME_DAMAGED);
    if (!l->damaged || !l->lacks_room)
        return;
    (void)disk_space(v->location->dir, &space);
    uint64_t too_few = max_u64(demanded, space.free_bytes);

    atomic_store(&v->reopen_free_bytes,
                 demanded == 0 ? VOLUME_REOPEN_AT_ONCE : too_few + max_u64(too_few / 4, REOPEN_GAIN_MIN_BYTES));
}

static void set_state(struct load *l)
{
    struct volume *v = l->v;

    plan_reopening(l);
    if (l->unflushed)
        volume_flush_failed(v, "%s", l->reason);
    if (l->damaged)
        volume_set_no_write(v, VOLUME_DAMAGED, "%s", l->reason);
    if (l->vif.read_only_can_delete)
        volume_set_no_write(v, VOLUME_MARKED_PUTS, NULL);
    else if (l->vif.read_only)
        volume_set_no_write(v, VOLUME_MARKED, NULL);
    if (v->append_pos >= volume_stop_bytes(v))
        volume_set_no_write(v, VOLUME_SEALED, NULL);
    if (!l->damaged && l->reason[0] != '\0')
        volume_remark(v, l->reason);
}

static bool is_same_superblock(const struct superblock *a, const struct superblock *b)
{
    uint8_t x[SUPERBLOCK_BYTES], y[SUPERBLOCK_BYTES];

    superblock_encode(a, x);
    superblock_encode(b, y);
    return memcmp(x, y, sizeof x) == 0 && a->shard_set_id == b->shard_set_id && a->table_bytes == b->table_bytes;
}

/* Loops look at some of these: what has not changed is not written. */
static void set_fixed(struct load *l)
{
    struct volume *v = l->v;

    if (!l->again || !is_same_superblock(&v->sb, &l->sb)) {
        pthread_mutex_lock(&v->lock);
        v->sb = l->sb;
        pthread_mutex_unlock(&v->lock);
    }
    if (v->offset_width != l->width_out)
        v->offset_width = l->width_out;
    if (l->preallocated_bytes != 0)
        v->preallocated_bytes = l->preallocated_bytes;
    /* Rows that could not be written before: they are in what was loaded. */
    v->idx_pending_count = 0;
    v->idx_behind = false;
}

/* Any record after the checkpoint may be a put. */
static uint64_t last_put_s(const struct load *l)
{
    if (load_has_ckp(l) && l->ckp.last_put_s != 0 && l->ckp.dat_bytes >= l->dat_bytes)
        return l->ckp.last_put_s;
    return l->last_append_ns != 0 ? l->last_append_ns / NS_PER_S : l->modified_s;
}

static void adopt_checkpoint(const struct load *l)
{
    struct volume *v = l->v;

    v->ckp = load_has_ckp(l) ? l->ckp : l->lost;
    v->ckp.entries_follow_flushes = l->found_ckp.entries_follow_flushes;
    v->ckp.loss = l->found_ckp.loss;
    v->ckp_predates_opening = !load_has_ckp(l) || l->ckp.idx_bytes != l->idx_bytes;
    v->puts = PUTS_NONE;
    atomic_store(&v->loss, l->found_ckp.loss);
    atomic_store(&v->lost_end, l->lost_end);
}

static int publish(struct load *l)
{
    struct volume *v = l->v;
    struct volume_gen *g;
    uint64_t limit_bytes;
    int rc;

    set_fixed(l);
    v->size_limit_bytes = shared_size_limit(v->shared);
    rc = volume_gen_new(v, l->fd, l->map, l->sb.compact_revision, l->dat_bytes, &g);
    if (rc != 0)
        return rc;
    volume_gen_set_table(g, &l->sb, l->saved_bytes);
    l->fd = -1; /* the generation's now */
    l->map = NULL;
    g->deferred = l->deferred;
    l->deferred = NULL;
    bool resumes_vacuum = g->deferred != NULL && l->can_write;

    load_digest_state(l, g);
    volume_index_attach(v, l->idx_fd, l->idx_bytes, l->idx_crc);
    l->idx_fd = -1;
    adopt_checkpoint(l);
    v->repair_put_off = l->put_off;
    v->append_pos = align8_up(l->dat_bytes);
    v->saved_bytes = l->saved_bytes;
    v->appends.synced_pos = load_has_ckp(l) ? l->ckp.dat_bytes : 0;
    v->last_append_ns = l->last_append_ns;
    atomic_store(&v->dat_bytes, v->append_pos);
    atomic_store(&v->ckp_dat_bytes, l->ckp_state != CKP_MISSING ? v->ckp.dat_bytes : 0);
    atomic_store(&v->last_append_seen_ns, v->last_append_ns);
    atomic_store(&v->last_modified_s, l->modified_s);
    atomic_store(&v->last_put_s, last_put_s(l));
    uint64_t now_s = clock_wall_s(), age_s = now_s - min_u64(now_s, max_u64(l->modified_s, l->last_append_ns / NS_PER_S));
    atomic_store(&v->last_modified_mono_ms, (int64_t)clock_mono_ms() - (int64_t)age_s * 1000);
    atomic_store(&v->expire_at_s, l->vif.expire_at_s);
    if (l->again)
        expiry_moved(v, v->idx_bytes);
    else
        expiry_begin(v, v->idx_bytes);
    atomic_store(&v->idx_rows_replayed, l->rows_applied);
    set_state(l);
    volume_publish(v, g);
    if (resumes_vacuum)
        atomic_store(&v->location->has_deferred, true);
    limit_bytes = v->size_limit_bytes;
    volume_clear_no_write(v, VOLUME_LOADING); /* from here on the volume is the writer's */
    if (limit_bytes != shared_size_limit(v->shared))
        store_post_size_limit(v->location); /* it came in between */
    return 0;
}

static int publish_on_writer(struct volume *, void *arg)
{
    return publish(arg);
}

/* Offsets of 4 bytes wrap at 32 GiB: rows of what lies beyond point into other records. */
static void widen_if_wrapped(struct load *l)
{
    if (l->dat_bytes <= idx_addressable_end(l->width_out))
        return;
    load_remark(l, false, "'%s.dat' is too long for 4-byte offsets: its .idx is rewritten with 5-byte offsets", l->v->base);
    l->width_out = 5;
}

/* Records looked at to tell a version: the first one verifies in more than one of them. */
#define VERSION_SAMPLES 3u

/* How many records from the first one on verify when they are read as of that version; all that are asked for where the file ends
 * before. */
static unsigned version_score(struct load *l, uint8_t version)
{
    uint64_t pos = l->first_pos;
    unsigned n = 0;

    l->scan.version = version;
    dat_scan_reset(&l->scan, l->dat_bytes);
    for (; n < VERSION_SAMPLES && pos < l->dat_bytes; n++) {
        struct needle_scan_item item;

        if (dat_scan_step(&l->scan, pos, l->dat_bytes, &item) != 0 || item.kind != NEEDLE_SCAN_RECORD)
            return n;
        pos += item.record_bytes;
    }
    return VERSION_SAMPLES;
}

/* One byte says how all records are to be read.  Where the .vif says another version and the records agree with that one, it is the
 * byte that is damaged. */
static void doubt_version(struct load *l)
{
    uint8_t said = l->sb.version, other = l->vif.version;
    bool damaged;

    if (other == said || other < NEEDLE_V1 || other > NEEDLE_V3 || superblock_is_coded(&l->sb))
        return;
    /* If the records do not decide, as in an empty volume, a verified .vif does. */
    damaged = version_score(l, other) + volume_vif_is_verified(&l->vif) > version_score(l, said);
    l->scan.version = damaged ? other : said;
    dat_scan_reset(&l->scan, l->dat_bytes);
    if (!damaged)
        return;
    l->sb.version = other;
    l->can_write = false;
    load_remark(l, true, "the superblock of '%s.dat' says version %u; its records and the .vif are of version %u", l->v->base, said,
                other);
}

static int open_all(struct load *l)
{
    int rc = open_dat(l);

    if (rc != 0)
        return rc;
    rc = look_elsewhere(l);
    if (rc == 0)
        rc = open_idx(l);
    if (rc == 0)
        rc = load_flush_found(l);
    if (rc != 0)
        return rc;
    rc = dat_scan_init(&l->scan, l->fd, l->sb.version, l->dat_bytes);
    if (rc != 0)
        return load_broken(l, rc, "cannot load '%s': %s", l->v->base, dfs_err_text(rc));
    l->scan.deferred = l->deferred;
    doubt_version(l);
    choose_width(l);
    widen_if_wrapped(l);
    return 0;
}

static int build(struct load *l)
{
    bool straight;
    int rc = load_straight(l, &straight);

    if (rc == 0)
        rc = load_find_loss(l, straight);
    if (rc == 0 && !straight)
        rc = load_repair(l);
    if (rc == 0)
        rc = load_measure_table(l);
    if (rc == 0 && l->idx_fd < 0 && l->can_write && !l->no_new_idx)
        rc = create_empty_idx(l);
    if (rc == 0) {
        write_missing_vif(l);
        rc = l->again ? volume_on_writer(l->v, publish_on_writer, l) : publish(l);
    }
    if (rc != 0 && l->why[0] == '\0')
        return load_broken(l, rc, "cannot load '%s': %s", l->v->base, dfs_err_text(rc));
    return rc;
}

/* *map_failed: another kind of map is worth a try. */
static int load_once(struct volume *v, enum load_map from, bool again, bool *map_failed, char why[256])
{
    struct load l = {.v = v, .map_from = from, .again = again, .fd = -1, .idx_fd = -1,
                     .can_write = !v->shared->options.look_only};
    int rc = open_all(&l);

    if (rc == 0)
        rc = build(&l);
    *map_failed = rc != 0 && (l.map_failed || (l.map != NULL && needle_map_failed(l.map)));
    if (rc != 0)
        memcpy(why, l.why, sizeof l.why);
    needle_map_free(l.map);
    dat_scan_release(&l.scan);
    deferred_free(l.deferred);
    disk_close(&l.fd);
    disk_close(&l.idx_fd);
    return rc;
}

static int load_from(struct volume *v, enum load_map from, bool again, char why[256])
{
    bool map_failed;
    int rc = load_once(v, from, again, &map_failed, why);

    while (rc != 0 && map_failed && from < LOAD_MAP_MEMORY) {
        from++;
        log_warning("volume %" PRIu32 ": its leveldb index failed, %s: %s", v->id,
                    from == LOAD_MAP_EMPTY ? "it is rebuilt" : "it is kept in memory until the next start", why);
        rc = load_once(v, from, again, &map_failed, why);
    }
    return rc;
}

int volume_load(struct volume *v)
{
    char why[256] = "";
    int rc;

    CHECK(loop_current() == NULL);
    rc = load_from(v, LOAD_MAP_KEPT, false, why);
    atomic_store(&v->lacks_descriptors, rc == DFS_ENOFILES);
    if (rc != 0)
        volume_set_no_write(v, VOLUME_BROKEN, "%s", why);
    return rc;
}

int volume_load_again(struct volume *v, bool in_memory, char why[256])
{
    return load_from(v, in_memory ? LOAD_MAP_MEMORY : LOAD_MAP_EMPTY, true, why);
}
