/* Records that are sent by sendfile: what their ends say, whether their bytes are to be trusted, and their pieces.
 *
 * A record's bytes are checked against its CRC whenever they come in from the disk.  Checked or written by this process, and all
 * of it in the page cache: it is sent as it lies there.  Otherwise the reader pool reads it through first, and remembers the CRC of
 * each piece, so that a piece that leaves the page cache before it is sent is checked once more when it comes back.  A record that
 * is known no longer while it is being sent is checked again from there on: another read may have brought a page of it in.
 *
 * Reads that come while their record is being checked follow that check and take its result.  Else a hundred clients of one large
 * file would have it read a hundred times, and each would make the others doubt. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/read/cached_read.h"
#include "volume/engine/read/gen_read.h"
#include "volume/engine/read/volume_read.h"

#define PIECE_BYTES CHUNK_BYTES
/* What one work item reads: others have their turn in between. */
#define CHECK_PART_BYTES (16u << 20)
/* More pages than this are not asked about on a loop. */
#define PROBE_LOOP_MAX (16u << 20)
/* The kernel's readahead fetches the rest of a longer record. */
#define PREFETCH_BYTES_MAX (9u << 20)
/* How long a download may keep a replaced .dat from being freed while the directory rejects writes. */
#define REPLACED_GRACE_MS 10000u

struct needle_large {
    uint64_t data_pos;   /* in the file */
    uint32_t *crcs;      /* of each piece, once checked */
    bool checked;
    bool known;          /* it was, when it was looked at last */
    bool doubted;        /* and then was not, or its check left no mark: what is checked piece by piece goes out of memory */
    bool sent;           /* file pieces were taken, and nobody has complained */
    bool wanted;         /* a piece is missing, so the check must be made */
    struct known_check *check; /* as long as it is being made */
    uint64_t checked_bytes;
    uint32_t crc;
    char *piece;         /* in memory, when the page cache would not keep it */
    uint64_t piece_at;   /* number of the piece that is wanted */
    bool piece_here;     /* `piece` holds it */
    bool piece_tried;    /* it was read into the page cache once */

    struct needle_read *read;
    bool leads;                     /* it is among the checks of its generation */
    LIST_ENTRY(needle_large) entry; /* there, or among the followers of one of them */
    LIST_HEAD(, needle_large) followers;
};

static pthread_mutex_t checks_lock = PTHREAD_MUTEX_INITIALIZER; /* of those lists; no other lock is taken under it */

void needle_read_large_release(struct needle_read *r)
{
    struct needle_large *l = r->large;

    if (l == NULL)
        return;
    if (l->sent && r->rc == 0)
        volume_gen_read_good(r->gen, true);
    if (l->check != NULL)
        (void)known_records_check_end(l->check);
    free(l->crcs);
    free(l->piece);
    free(l);
    r->large = NULL;
}

/* ---- header and trailer ---- */

static int read_trailer(struct needle_read *r, const struct volume_gen *g, struct bytes head, bool cached, struct needle *n)
{
    uint32_t data_bytes;
    uint64_t trail_at;
    size_t trail_bytes;
    int rc = needle_data_bytes(g->version, head, &data_bytes);

    /* The index has said how long the body is: without its word for it no length is believed. */
    if (rc != 0 || be32_get(head.p + 12) != r->value.size)
        return needle_read_corrupt(r, g, "its lengths contradict each other");
    trail_at = needle_trail_offset(g->version, r->value.size, data_bytes);
    trail_bytes = (size_t)(r->record_bytes - trail_at);
    free(r->buf);
    r->buf = malloc(trail_bytes);
    if (r->buf == NULL)
        return DFS_ENOMEM;
    rc = volume_gen_read_either(g, r->buf, trail_bytes, r->pos + trail_at, cached);
    if (rc != 0)
        return needle_read_failed(r, g, rc);
    rc = needle_decode_split(g->version, head, bytes_of(r->buf, trail_bytes), n);
    return rc != 0 ? needle_read_corrupt(r, g, "the fields after its data") : 0;
}

static int read_ends(struct needle_read *r, const struct volume_gen *g, bool cached, uint64_t now_s)
{
    char head[NEEDLE_HEADER_BYTES + 4];
    struct needle n;
    int rc = volume_gen_read_either(g, head, sizeof head, r->pos, cached);

    if (rc != 0)
        return needle_read_failed(r, g, rc);
    rc = read_trailer(r, g, bytes_of(head, sizeof head), cached, &n);
    if (rc == 0)
        rc = needle_read_judge(r, g, &n, now_s);
    if (rc != 0)
        return rc;
    if (!r->meta_only && r->large == NULL) {
        r->large = calloc(1, sizeof *r->large);
        if (r->large == NULL)
            return DFS_ENOMEM;
        r->large->read = r;
        r->large->data_pos = r->pos + needle_data_offset(g->version);
    }
    r->version = g->version;
    r->needle = n;
    /* The form that records of this version are written in; a check finds the other one. */
    r->data_crc = g->version == NEEDLE_V3 ? n.checksum : crc32c_unmask(n.checksum);
    return 0;
}

int needle_read_ends(struct needle_read *r, const struct volume_gen *g, bool cached, uint64_t now_s)
{
    if (!r->meta_only && volume_is_rotational(r->volume)) {
        uint64_t bytes = min_u64(r->record_bytes, PREFETCH_BYTES_MAX);

        if (!cached)
            volume_gen_prefetch(g, r->pos, bytes);
        else if (!disk_said_resident(g->residency, r->pos, bytes))
            return DFS_EAGAIN; /* even a read that does not wait would cost a seek for each end */
    }
    return read_ends(r, g, cached, now_s);
}

/* ---- the check ---- */

static uint64_t piece_count(const struct needle_read *r)
{
    return ((uint64_t)r->needle.data_bytes + PIECE_BYTES - 1) / PIECE_BYTES;
}

static size_t piece_bytes(const struct needle_read *r, uint64_t at)
{
    return (size_t)min_u64(PIECE_BYTES, r->needle.data_bytes - at * PIECE_BYTES);
}

static int read_piece(const struct needle_read *r, uint64_t at, char *buf)
{
    uint64_t pos = r->large->data_pos + at * PIECE_BYTES;
    int rc = volume_gen_read_through(r->gen, r->large->check, at == 0, buf, piece_bytes(r, at), pos);

    return rc != 0 ? needle_read_failed(r, r->gen, rc) : 0;
}

/* The mark is set before the watch ends: a read that brings a page in after that removes the mark. */
static void mark_known(struct needle_read *r)
{
    struct needle_large *l = r->large;
    const struct known_records *known = &r->gen->known;
    /* Stored in the other form: it is checked each time, because only that tells the CRC for its ETag. */
    bool mark = l->check != NULL && !l->doubted && !atomic_load(&l->check->doubted) &&
                r->needle.checksum == needle_checksum_for(r->gen->version, l->crc);

    if (mark)
        known_records_add(&r->gen->known, r->pos, r->record_bytes);
    if (l->check != NULL && !known_records_check_end(l->check)) {
        l->doubted = true;
        if (mark)
            known_records_forget(known, r->pos);
    }
    l->check = NULL;
    l->known = known_records_has(known, r->pos);
    /* Only the loss of a mark tells that a page has come in again. */
    l->doubted |= !l->known;
}

static int check_end(struct needle_read *r)
{
    struct needle_large *l = r->large;

    if (!crc32c_matches(r->needle.checksum, l->crc))
        return needle_read_corrupt(r, r->gen, "checksum");
    l->checked = true;
    r->data_crc = l->crc;
    volume_gen_read_good(r->gen, false);
    /* Where nobody tells whether its pages stay, or another read may have brought some in behind this one, there is no mark, and
     * each piece is looked at once more. */
    l->doubted = !disk_residency_tells(r->gen->residency);
    /* A hole that is punched later would change pages that sendfile() has left in a socket. */
    l->doubted |= volume_role(r->volume) == COLLECTION_JOURNAL_DATA;
    /* sendfile() would send the zeros of the hole. */
    l->doubted |= deferred_covers(r->gen->deferred, r->pos);
    mark_known(r);
    return 0;
}

static int check_some(struct needle_read *r, char *buf)
{
    struct needle_large *l = r->large;
    uint64_t end = l->checked_bytes + CHECK_PART_BYTES;

    while (l->checked_bytes < r->needle.data_bytes && l->checked_bytes < end) {
        uint64_t at = l->checked_bytes / PIECE_BYTES;
        size_t n = piece_bytes(r, at);
        int rc = read_piece(r, at, buf);
        if (rc != 0)
            return rc;
        l->crcs[at] = crc32c(0, buf, n);
        l->crc = crc32c_combine(l->crc, l->crcs[at], n);
        l->checked_bytes += n;
    }
    if (l->checked_bytes < r->needle.data_bytes)
        return 0;
    r->step = NEEDLE_READ_READY;
    return check_end(r);
}

/* Nothing of it has to be read: this process knows the bytes, and as far as a sweep could see they never left the page cache. */
static bool is_known_and_resident(const struct needle_read *r, const struct volume_gen *g)
{
    if (r->distrusts_cache || r->volume->shared->options.read_check_always)
        return false;
    return known_records_has(&g->known, r->pos) && disk_resident(g->residency, r->pos, r->record_bytes);
}

bool needle_read_can_send_at_once(const struct needle_read *r, const struct volume_gen *g)
{
    return needle_read_is_large(r->record_bytes) && r->record_bytes <= PROBE_LOOP_MAX && is_known_and_resident(r, g);
}

/* Returns is_known_and_resident(), and keeps the result for doubted(). */
static bool note_whether_known(const struct needle_read *r)
{
    r->large->known = is_known_and_resident(r, r->gen);
    return r->large->known;
}

static bool doubted(const struct needle_read *r)
{
    struct needle_large *l = r->large;

    if (l->known && !known_records_has(&r->gen->known, r->pos)) {
        l->known = false;
        l->doubted = l->checked;
        return true;
    }
    return l->doubted;
}

void needle_read_check_part(struct needle_read *r)
{
    struct needle_large *l = r->large;
    char *buf;

    /* Too long to be asked about on the loop. */
    if (r->record_bytes > PROBE_LOOP_MAX && l->checked_bytes == 0 && !l->wanted && note_whether_known(r)) {
        r->step = NEEDLE_READ_READY;
        return;
    }
    if (l->checked_bytes == 0 && l->check == NULL)
        l->check = known_records_check_begin(&r->gen->known, r->pos, r->record_bytes);
    buf = malloc(PIECE_BYTES);
    if (l->crcs == NULL)
        l->crcs = malloc(piece_count(r) * sizeof *l->crcs);
    r->rc = buf == NULL || l->crcs == NULL ? DFS_ENOMEM : check_some(r, buf);
    free(buf);
}

/* ---- one check for many reads ---- */

/* True: r belongs to another read's check until that is over. */
static bool follow_or_lead(struct needle_read *r)
{
    struct needle_large *l = r->large, *leader;

    r->queued_ns = clock_mono_ns();
    pthread_mutex_lock(&checks_lock);
    LIST_FOREACH(leader, &r->gen->checks, entry)
        if (leader->data_pos == l->data_pos)
            break;
    l->leads = leader == NULL;
    if (leader == NULL)
        LIST_INSERT_HEAD(&r->gen->checks, l, entry);
    else
        LIST_INSERT_HEAD(&leader->followers, l, entry);
    pthread_mutex_unlock(&checks_lock);
    return leader != NULL;
}

static void begin_check(struct needle_read *r)
{
    if (r->volume->shared->options.read_check_always || !follow_or_lead(r))
        needle_read_submit(r, NEEDLE_READ_CHECK);
}

/* False when there is none: the leader has found the record known and in memory, or has failed.  Each read sees that for itself. */
static bool take_result(struct needle_large *l, const struct needle_large *leader)
{
    const struct needle *mine = &l->read->needle, *theirs = &leader->read->needle;
    size_t bytes = piece_count(l->read) * sizeof *l->crcs;

    if (!leader->checked || mine->data_bytes != theirs->data_bytes || mine->checksum != theirs->checksum)
        return false;
    l->crcs = malloc(bytes);
    if (l->crcs == NULL)
        return false;
    memcpy(l->crcs, leader->crcs, bytes);
    l->checked = true;
    l->known = leader->known;
    l->doubted = leader->doubted;
    l->read->data_crc = leader->crc;
    return true;
}

void needle_read_check_over(struct needle_read *r)
{
    struct needle_large *leader = r->large, *next;

    if (leader == NULL || !leader->leads)
        return;
    leader->leads = false;
    pthread_mutex_lock(&checks_lock);
    LIST_REMOVE(leader, entry);
    pthread_mutex_unlock(&checks_lock);
    for (struct needle_large *l = LIST_FIRST(&leader->followers); l != NULL; l = next) {
        next = LIST_NEXT(l, entry);
        l->read->waits.read_ns += clock_mono_ns() - l->read->queued_ns;
        needle_read_submit(l->read, take_result(l, leader) ? NEEDLE_READ_READY : NEEDLE_READ_CHECK);
    }
    LIST_INIT(&leader->followers);
}

int needle_read_large_ready(struct needle_read *r)
{
    if (!r->meta_only)
        write_cache_asked(&r->volume->shared->write_cache, r->volume->id, r->fid.key, r->record_bytes);
    if (r->meta_only || (r->record_bytes <= PROBE_LOOP_MAX && note_whether_known(r)))
        return 0;
    begin_check(r);
    return DFS_EAGAIN;
}

/* ---- pieces ---- */

/* Pool: into the page cache, and when that did not keep it, into memory. */
void needle_read_fetch_piece(struct needle_read *r)
{
    struct needle_large *l = r->large;
    char *buf = l->piece != NULL ? l->piece : malloc(PIECE_BYTES);
    bool keep = l->piece_tried || l->doubted;

    if (buf == NULL) {
        r->rc = DFS_ENOMEM;
        return;
    }
    r->rc = read_piece(r, l->piece_at, buf);
    if (r->rc == 0 && crc32c(0, buf, piece_bytes(r, l->piece_at)) != l->crcs[l->piece_at])
        r->rc = needle_read_corrupt(r, r->gen, "checksum of a piece");
    l->piece_tried = true;
    if (keep) {
        l->piece = buf;
        l->piece_here = r->rc == 0;
    } else if (buf != l->piece) {
        free(buf);
    }
}

static void file_piece(const struct needle_read *r, uint64_t off, size_t n, struct http_piece *out)
{
    *out = (struct http_piece){
        .is_file = true, .fd = r->gen->fd, .file_pos = r->large->data_pos + off, .bytes = n};
}

static void mem_piece(const char *p, size_t n, struct http_piece *out)
{
    *out = (struct http_piece){.mem = bytes_of(p, n)};
}

bool needle_read_withholds_space(const struct needle_read *r)
{
    uint64_t replaced_ms = r->gen != NULL ? atomic_load_explicit(&r->gen->replaced_ms, memory_order_relaxed) : 0;

    return replaced_ms != 0 && atomic_load(&r->volume->location->low_space) && clock_mono_ms() > replaced_ms + REPLACED_GRACE_MS;
}

int needle_read_piece(struct needle_read *r, uint64_t off, uint64_t want, struct http_piece *out)
{
    struct needle_large *l = r->large;
    size_t in = (size_t)(off % PIECE_BYTES), n = (size_t)min_u64(want, PIECE_BYTES - in);

    CHECK(want > 0 && off <= r->needle.data_bytes && want <= r->needle.data_bytes - off);
    if (r->in_memory) {
        mem_piece(r->data.p + off, n, out);
        return 0;
    }
    if (r->rc != 0)
        return r->rc;
    if (l->piece_at != off / PIECE_BYTES) {
        l->piece_at = off / PIECE_BYTES;
        l->piece_here = l->piece_tried = false;
    }
    if (l->piece_here) {
        mem_piece(l->piece + in, n, out);
        return 0;
    }
    /* The mark is looked at last: a read that brings a page in removes it first, so with the mark the page was there all the
     * time. */
    if (disk_resident(r->gen->residency, l->data_pos + off, n) && !doubted(r)) {
        file_piece(r, off, n, out);
        l->sent = true;
        return 0;
    }
    /* A piece alone can be checked only when the whole has been. */
    l->wanted = true;
    if (l->checked)
        needle_read_submit(r, NEEDLE_READ_PIECE);
    else
        begin_check(r);
    return DFS_EAGAIN;
}

/* ---- pieces that others take ---- */

int needle_read_fill(const struct needle_read *r, const struct http_piece *p, void *buf, size_t n)
{
    int rc = volume_gen_read(r->gen, buf, n, p->file_pos);

    return rc != 0 ? needle_read_failed(r, r->gen, rc) : 0;
}

bool needle_read_open_known(struct needle_read *r, struct http_piece *data)
{
    if (!is_known_and_resident(r, r->gen) || read_ends(r, r->gen, true, clock_wall_s()) != 0)
        return false;
    /* The mark is lost if a page was evicted and loaded again meanwhile, and the ends may then be unverified. */
    r->large->known = known_records_has(&r->gen->known, r->pos);
    if (!r->large->known)
        return false;
    write_cache_asked(&r->volume->shared->write_cache, r->volume->id, r->fid.key, r->record_bytes);
    file_piece(r, 0, r->needle.data_bytes, data);
    return true;
}

/* As in needle_read_piece(), the mark is looked at last. */
bool cached_read_is_valid(const struct needle_read *r, uint64_t off, uint64_t bytes)
{
    return disk_resident(r->gen->residency, r->large->data_pos + off, bytes) && known_records_has(&r->gen->known, r->pos);
}

int cached_read_copy(const struct needle_read *r, uint64_t off, void *buf, size_t bytes)
{
    uint64_t pos = r->large->data_pos + off;

    if (disk_read_cached(r->gen->fd, buf, bytes, pos) == 0)
        return 0;
    known_records_forget(&r->gen->known, r->pos);
    return needle_read_fill(r, &(struct http_piece){.file_pos = pos}, buf, bytes);
}

void needle_read_unsent(struct needle_read *r, int err)
{
    r->large->sent = false;
    if (err != EIO)
        return; /* of the socket */
    volume_gen_read_error(r->gen, err);
    errno = err;
    (void)needle_read_failed(r, r->gen, DFS_EIO);
}

void needle_read_doubt(const struct needle_read *r)
{
    if (r->gen != NULL)
        known_records_forget(&r->gen->known, r->pos);
}
