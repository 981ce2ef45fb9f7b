/* Rows of the .idx behind the writer, and the checkpoint that says how far it is known to be good.
 *
 * B.ckp, big endian, replaced whole:
 *   OFFSET SIZE MEANING
 *        0    8 "DFSCKP01"
 *        8    8 bytes of the .idx that are on the disk
 *       16    8 bytes of the .dat that are on the disk; the rows in front describe exactly these
 *       24    8 append time of the newest record among them, ns
 *       32    4 CRC-32C of those bytes of the .idx
 *       36    2 compaction revision
 *       38    1 offset width
 *       39    1 version of the .dat
 *       40    4 flags: 1 = damage in front was left as it was; 0x100 = the entries of later puts follow their flushes;
 *               0x600 = the loss mark (enum loss)
 *       44    8 Unix time in seconds after which nothing was put; 0 = unknown
 *       52    8 zero
 *       60    4 CRC-32C of bytes 0..59
 *       64      the digest state as of these rows (digest/digest_file.c); absent for a new volume and in files of older programs
 * If it does not fit the files, the rows are checked like any others, and it is only evidence of a loss (open/load_loss.c). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/records/gen_read.h"

#define CHECKPOINT_BYTES 64u
#define CHECKPOINT_FILE_MAX (CHECKPOINT_BYTES + DIGEST_FILE_BYTES)
#define CHECKPOINT_DAMAGED 1u
#define CHECKPOINT_ENTRIES_FOLLOW_FLUSHES 0x100u
#define CHECKPOINT_LOSS_SHIFT 9u
#define CHECKPOINT_LOSS_MASK 3u
#define END_BYTES (NEEDLE_CHECKSUM_BYTES + NEEDLE_TIME_BYTES + NEEDLE_ALIGN)
#define PENDING_MIN 64u
#define CRC_PIECE (1u << 20)

[[gnu::nonstring]] static const char checkpoint_magic[8] = "DFSCKP01";

/* ---- rows ---- */

void volume_index_attach(struct volume *v, int idx_fd, uint64_t idx_bytes, uint32_t idx_crc)
{
    v->idx_fd = idx_fd;
    v->idx_bytes = idx_bytes;
    v->idx_crc = idx_crc;
    v->idx_crc_bytes = idx_bytes;
}

int volume_index_reserve(struct volume *v, uint32_t count)
{
    if (v->idx_pending_count >= VOLUME_INDEX_PENDING_MAX)
        return DFS_EBUSY;
    return ARRAY_RESERVE(v->idx_pending, v->idx_pending_cap, max_u64(v->idx_pending_count + count, PENDING_MIN)) ? 0 : DFS_ENOMEM;
}

int volume_index_add(struct volume *v, const struct idx_row *row)
{
    /* Room that was reserved is not asked for again: the batch that had it may be the one that reaches the bound. */
    int rc = v->idx_pending_count < v->idx_pending_cap ? 0 : volume_index_reserve(v, 1);

    if (rc == 0)
        v->idx_pending[v->idx_pending_count++] = *row;
    return rc;
}

/* Encodes up to `max` rows from `first` on. */
static size_t encode_rows(const struct volume *v, uint32_t first, uint32_t max, uint8_t *out)
{
    size_t n = 0;

    for (uint32_t i = first; i < v->idx_pending_count && i - first < max; i++)
        n += idx_row_encode(v->offset_width, &v->idx_pending[i], out + n);
    return n;
}

static void rows_failed(struct volume *v, int rc)
{
    bool first = !v->idx_behind;

    v->idx_behind = true;
    if (first)
        log_error("cannot write '%s.idx' at %" PRIu64 ", its entries stay queued: %s", v->base, v->idx_bytes,
                  errno != 0 ? strerror(errno) : dfs_err_text(rc));
    if (v->idx_pending_count >= VOLUME_INDEX_PENDING_MAX)
        volume_set_no_write(v, VOLUME_FLUSH_FAILED, "'%s.idx' cannot be written and %u entries are queued for it", v->base,
                            VOLUME_INDEX_PENDING_MAX);
}

void volume_index_flush(struct volume *v)
{
    uint8_t stack[256 * IDX_ROW_BYTES_MAX];
    const uint32_t step = sizeof stack / IDX_ROW_BYTES_MAX;
    uint32_t done = 0;

    while (done < v->idx_pending_count) {
        size_t n = encode_rows(v, done, step, stack);
        int rc = v->idx_fd < 0 ? DFS_EIO : disk_write(v->idx_fd, stack, n, v->idx_bytes);

        if (rc != 0) {
            memmove(v->idx_pending, v->idx_pending + done, (v->idx_pending_count - done) * sizeof *v->idx_pending);
            v->idx_pending_count -= done;
            rows_failed(v, rc);
            return;
        }
        if (v->idx_crc_bytes == v->idx_bytes) {
            v->idx_crc = crc32c(v->idx_crc, stack, n);
            v->idx_crc_bytes += n;
        }
        v->idx_bytes += n;
        done += (uint32_t)(n / idx_row_bytes(v->offset_width));
    }
    if (v->idx_behind)
        log_info("'%s.idx' can be written again", v->base);
    v->idx_behind = false;
    v->idx_pending_count = 0;
}

/* ---- checkpoints ---- */

static uint32_t checkpoint_flags(const struct volume_checkpoint *c)
{
    uint32_t flags = (uint32_t)c->loss << CHECKPOINT_LOSS_SHIFT;

    if (c->damaged)
        flags |= CHECKPOINT_DAMAGED;
    if (c->entries_follow_flushes)
        flags |= CHECKPOINT_ENTRIES_FOLLOW_FLUSHES;
    return flags;
}

static void checkpoint_encode(const struct volume_checkpoint *c, uint8_t out[CHECKPOINT_BYTES])
{
    memset(out, 0, CHECKPOINT_BYTES);
    memcpy(out, checkpoint_magic, sizeof checkpoint_magic);
    be64_put(out + 8, c->idx_bytes);
    be64_put(out + 16, c->dat_bytes);
    be64_put(out + 24, c->last_append_ns);
    be32_put(out + 32, c->idx_crc);
    be16_put(out + 36, c->revision);
    out[38] = c->offset_width;
    out[39] = c->version;
    be32_put(out + 40, checkpoint_flags(c));
    be64_put(out + 44, c->last_put_s);
    be32_put(out + 60, crc32c(0, out, 60));
}

static int checkpoint_decode(struct bytes in, struct volume_checkpoint *out)
{
    if (in.n < CHECKPOINT_BYTES || memcmp(in.p, checkpoint_magic, sizeof checkpoint_magic) != 0 ||
        be32_get(in.p + 60) != crc32c(0, in.p, 60))
        return DFS_ECORRUPT;
    *out = (struct volume_checkpoint){
        .idx_bytes = be64_get(in.p + 8),
        .dat_bytes = be64_get(in.p + 16),
        .last_append_ns = be64_get(in.p + 24),
        .last_put_s = be64_get(in.p + 44),
        .idx_crc = be32_get(in.p + 32),
        .revision = be16_get(in.p + 36),
        .offset_width = (uint8_t)in.p[38],
        .version = (uint8_t)in.p[39],
        .damaged = (be32_get(in.p + 40) & CHECKPOINT_DAMAGED) != 0,
        .entries_follow_flushes = (be32_get(in.p + 40) & CHECKPOINT_ENTRIES_FOLLOW_FLUSHES) != 0,
        .loss = (enum loss)(be32_get(in.p + 40) >> CHECKPOINT_LOSS_SHIFT & CHECKPOINT_LOSS_MASK),
    };
    return out->offset_width == 4 || out->offset_width == 5 ? 0 : DFS_ECORRUPT;
}

int volume_checkpoint_read_digest(const char *base, struct volume_checkpoint *out, struct digest_file *digest_state)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    char *text = NULL;
    size_t n = 0;
    int rc;

    (void)snprintf(path, sizeof path, "%s" VOLUME_CHECKPOINT_SUFFIX, base);
    rc = disk_read_file(path, CHECKPOINT_FILE_MAX, &text, &n);
    if (rc == DFS_ETOOBIG)
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = checkpoint_decode(bytes_of(text, n), out);
    if (rc == 0 && digest_state != NULL)
        rc = digest_file_decode(bytes_of(text + CHECKPOINT_BYTES, n - CHECKPOINT_BYTES),
                                out->idx_bytes / idx_row_bytes(out->offset_width), digest_state);
    free(text);
    return rc;
}

int volume_checkpoint_read(const char *base, struct volume_checkpoint *out)
{
    return volume_checkpoint_read_digest(base, out, NULL);
}

static int write_file(const char *base, const struct volume_checkpoint *ckp, const struct digest_file *digest_state)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t buf[CHECKPOINT_FILE_MAX];

    (void)snprintf(path, sizeof path, "%s" VOLUME_CHECKPOINT_SUFFIX, base);
    checkpoint_encode(ckp, buf);
    if (digest_state != NULL)
        digest_file_encode(digest_state, buf + CHECKPOINT_BYTES);
    return disk_replace_file(path, buf, digest_state != NULL ? sizeof buf : CHECKPOINT_BYTES);
}

int volume_checkpoint_write(const char *base, const struct volume_checkpoint *ckp)
{
    return write_file(base, ckp, NULL);
}

int volume_checkpoint_amend(const char *base, bool entries_follow_flushes, enum loss loss)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume_checkpoint c;
    char *text = NULL;
    size_t n = 0;

    (void)snprintf(path, sizeof path, "%s" VOLUME_CHECKPOINT_SUFFIX, base);
    int rc = disk_read_file(path, CHECKPOINT_FILE_MAX, &text, &n);

    if (rc == 0)
        rc = checkpoint_decode(bytes_of(text, n), &c);
    if (rc == 0) {
        c.entries_follow_flushes = entries_follow_flushes;
        c.loss = loss;
        checkpoint_encode(&c, (uint8_t *)text);
        rc = disk_replace_file(path, text, n);
    }
    free(text);
    return rc;
}

/* The claim changes at most twice while the volume is open.  If that fails, the next checkpoint changes it. */
static void update_claim(struct volume *v, bool are_flushed)
{
    enum put_history puts = are_flushed && v->puts != PUTS_SOME_UNFLUSHED ? PUTS_ALL_FLUSHED : PUTS_SOME_UNFLUSHED;
    bool claims = puts == PUTS_ALL_FLUSHED;

    if (puts == v->puts)
        return;
    v->puts = puts;
    if (claims == v->ckp.entries_follow_flushes || (claims && v->ckp_predates_opening))
        return;
    struct disk_call call = disk_call_begin(v->location->monitor, DISK_IO_FLUSH);

    if (disk_call_end(call, volume_checkpoint_amend(v->base, claims, v->ckp.loss)) == 0)
        v->ckp.entries_follow_flushes = claims;
}

/* A full disk may keep the claim from being withdrawn.  It must stay true until then, or a power cut would be taken for a loss. */
void volume_index_note_puts(struct volume *v, bool are_flushed)
{
    update_claim(v, are_flushed);
    if (!are_flushed && v->ckp.entries_follow_flushes)
        (void)volume_gen_sync_or_mark(volume_gen_peek(v));
}

int volume_end_crc_of_file(int fd, uint64_t dat_bytes, uint32_t *out)
{
    uint8_t end[END_BYTES] = {0};
    int rc = 0;

    if (dat_bytes >= SUPERBLOCK_BYTES + sizeof end)
        rc = disk_read(fd, end, sizeof end, dat_bytes - sizeof end, NULL);
    *out = crc32c(0, end, sizeof end);
    return rc;
}

int volume_end_crc(const struct volume_gen *g, uint64_t dat_bytes, uint32_t *out)
{
    uint8_t end[END_BYTES] = {0};
    int rc = 0;

    if (dat_bytes >= SUPERBLOCK_BYTES + sizeof end)
        rc = volume_gen_read(g, end, sizeof end, dat_bytes - sizeof end);
    *out = crc32c(0, end, sizeof end);
    return rc;
}

static int write_with_digest(const struct volume_gen *g, const struct volume_checkpoint *ckp,
                             const struct digest_successor *successor)
{
    const struct digest_state *l = g->volume->digest_state;
    struct digest_file f = {.kept = l->kept, .closed_ns = atomic_load(&l->closed_ns)};
    struct needle_map_stats stats;

    digest_state_check(l);
    needle_map_stats(g->map, &stats);
    f.live_count = stats.live_count;
    if (successor != NULL)
        f.successor = *successor;
    (void)volume_end_crc(g, ckp->dat_bytes, &f.end_crc); /* a wrong one costs the digest state, not the checkpoint */
    struct disk_call call = disk_call_begin(g->volume->location->monitor, DISK_IO_FLUSH);

    return disk_call_end(call, write_file(g->volume->base, ckp, &f));
}

/* Appends wait for the flushes of a checkpoint, so the monitor must see those to recognize a slow disk. */
static int sync_idx(struct volume *v)
{
    struct disk_call call = disk_call_begin(v->location->monitor, DISK_IO_FLUSH);

    return disk_call_end(call, disk_datasync(v->idx_fd));
}

/* The .idx was exchanged behind our back (vacuum): read it once to know its checksum. */
static int learn_idx_crc(struct volume *v)
{
    uint8_t *buf;
    uint32_t crc = 0;
    int rc = 0;

    if (v->idx_crc_bytes == v->idx_bytes)
        return 0;
    buf = malloc(CRC_PIECE);
    if (buf == NULL)
        return DFS_ENOMEM;
    for (uint64_t pos = 0; pos < v->idx_bytes && rc == 0;) {
        size_t n = v->idx_bytes - pos < CRC_PIECE ? (size_t)(v->idx_bytes - pos) : CRC_PIECE;

        rc = disk_read(v->idx_fd, buf, n, pos, NULL);
        if (rc == 0)
            crc = crc32c(crc, buf, n);
        pos += n;
    }
    free(buf);
    if (rc == 0) {
        v->idx_crc = crc;
        v->idx_crc_bytes = v->idx_bytes;
    }
    return rc;
}

/* Was something appended, or has the digest state changed, since the last one? */
static bool checkpoint_due(const struct volume *v)
{
    if (atomic_load(&v->digest_state->unsaved) && (atomic_load(&v->no_write) & (VOLUME_DAMAGED | VOLUME_PROTECTED)) == 0)
        return true;
    if (atomic_load(&v->loss) != v->ckp.loss || (v->ckp.entries_follow_flushes && v->puts != PUTS_ALL_FLUSHED))
        return true;
    return v->idx_bytes != v->ckp.idx_bytes || v->append_pos != v->ckp.dat_bytes || v->sb.compact_revision != v->ckp.revision;
}

static struct volume_checkpoint checkpoint_now(const struct volume *v, uint16_t revision)
{
    return (struct volume_checkpoint){
        .idx_bytes = v->idx_bytes,
        .dat_bytes = v->append_pos,
        .last_append_ns = v->last_append_ns,
        .last_put_s = atomic_load(&v->last_put_s),
        .idx_crc = v->idx_crc,
        .revision = revision,
        .offset_width = (uint8_t)v->offset_width,
        .version = v->sb.version,
        .damaged = (atomic_load(&v->no_write) & VOLUME_DAMAGED) != 0,
        .entries_follow_flushes = v->puts == PUTS_ALL_FLUSHED,
        .loss = atomic_load(&v->loss),
    };
}

static int checkpoint(struct volume *v, bool beside_vacuum, const struct digest_successor *successor)
{
    struct volume_gen *g = volume_gen_peek(v); /* the writer is the one that exchanges it */
    struct volume_checkpoint now;
    int rc;

    CHECK(writer_is_current(v->location->inbox));
    if (g == NULL || v->idx_fd < 0)
        return DFS_ESTALE;
    if (v->location->read_only)
        return 0; /* nothing has changed, and nothing may */
    volume_index_flush(v);
    if (v->idx_behind || (v->vacuum != NULL && !beside_vacuum) || v->appends.flight_count > 0)
        return DFS_EBUSY;
    if ((atomic_load(&v->no_write) & (VOLUME_FLUSH_FAILED | VOLUME_OFFLINE)) != 0)
        return DFS_EIO; /* what is on the disk is not known */
    version_table_write_pending(g);
    if (v->repair_put_off)
        return 0; /* torn bytes that a checkpoint covers would pass for damage, and stay for ever */
    /* What opening found missing is still missing, and the checkpoint is all that says so. */
    if (!checkpoint_due(v) || (v->append_pos < v->ckp.dat_bytes && g->revision == v->ckp.revision))
        return 0;
    rc = learn_idx_crc(v);
    if (rc != 0)
        return rc;
    now = checkpoint_now(v, g->revision);
    rc = volume_gen_sync_or_mark(g);
    if (rc != 0)
        return rc;
    if (v->appends.synced_pos < now.dat_bytes)
        v->appends.synced_pos = now.dat_bytes;
    if (g->wb.wb != NULL)
        writeback_synced(&g->wb, now.dat_bytes);
    rc = sync_idx(v);
    /* The next one would say 0, whatever became of the rows. */
    if (rc != 0)
        volume_flush_failed(v, "cannot sync '%s.idx': %s", v->base, dfs_err_text(rc));
    else
        rc = write_with_digest(g, &now, successor);
    if (rc != 0) {
        log_error("cannot checkpoint '%s.idx': %s", v->base, strerror(errno));
        return rc;
    }
    v->ckp = now;
    v->ckp_predates_opening = false;
    atomic_store(&v->digest_state->unsaved, false);
    atomic_store_explicit(&v->ckp_dat_bytes, now.dat_bytes, memory_order_relaxed);
    return 0;
}

int volume_index_checkpoint(struct volume *v)
{
    return checkpoint(v, false, NULL);
}

int volume_index_save_digest(struct volume *v, const struct digest_successor *successor)
{
    int rc;

    atomic_store(&v->digest_state->unsaved, true);
    rc = checkpoint(v, true, successor);
    return rc == 0 && atomic_load(&v->digest_state->unsaved) ? DFS_EREADONLY : rc;
}
