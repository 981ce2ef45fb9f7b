/* The loop's half of a write: is it allowed, what does it replace, and into the writer's queue.
 *
 * Nothing here is final.  The writer looks at the volume's state, its limits and the map entry again, under the append. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/store.h"

/* ---- may it be written? ---- */

int needle_write_refusal(const struct needle_write *w, bool queued)
{
    unsigned bits = atomic_load_explicit(&w->volume->no_write, memory_order_acquire);

    if (disk_location_no_write(w->volume->location) == VOLUME_DISK_FAILED)
        return DFS_EUNAVAILABLE;
    if (queued)
        bits &= ~(unsigned)VOLUME_CLOSING;
    if (w->merged != NULL)
        bits &= ~(unsigned)(VOLUME_MARKED | VOLUME_MARKED_PUTS | VOLUME_SEALED);
    if (bits == 0)
        return 0;
    if ((bits & VOLUME_UNMOUNTED) != 0)
        return DFS_ENOVOLUME;
    if ((bits & VOLUME_BROKEN) != 0)
        return DFS_EIO;
    if ((bits & VOLUME_LOADING) != 0) {
        volume_request_load(w->volume);
        return DFS_ELOADING;
    }
    if ((bits & (VOLUME_CLOSING | VOLUME_OFFLINE | VOLUME_MOVING)) != 0)
        return DFS_EUNAVAILABLE;
    if ((bits & VOLUME_READS_ONLY) != 0)
        return DFS_EREADONLY;
    if (w->is_delete || w->undo.count > 0)
        return 0; /* what frees space is allowed where there is none */
    if ((bits & VOLUME_MARKED_PUTS) != 0)
        return DFS_EREADONLY;
    if ((bits & VOLUME_SEALED) != 0 && !needle_write_is_replica(w))
        return DFS_EFULL;
    return (bits & VOLUME_DISK_LOW) != 0 && !needle_write_uses_reserve(w) ? DFS_ENOSPC : 0;
}

/* A needle without a ttl takes that of its volume, or it would outlive the volume's promise. */
static void inherit_ttl(struct needle_write *w, struct ttl ttl)
{
    if (ttl_is_none(w->meta.ttl) || (w->meta.flags & NEEDLE_HAS_TTL) == 0)
        w->meta.ttl = ttl;
    if (ttl_is_none(w->meta.ttl))
        w->meta.flags &= (uint8_t)~NEEDLE_HAS_TTL;
    else
        w->meta.flags |= NEEDLE_HAS_TTL;
}

/* Everything of the record but its time. */
static int fill_meta(struct needle_write *w, uint8_t version)
{
    uint64_t bytes = w->stage != NULL && !w->is_delete ? stage_bytes(w->stage) : 0;

    if (bytes > NEEDLE_BODY_MAX)
        return DFS_ETOOBIG;
    w->data_crc = bytes > 0 ? stage_crc(w->stage) : 0;
    w->meta.cookie = w->fid.cookie;
    w->meta.key = w->fid.key;
    w->meta.data_bytes = (uint32_t)bytes;
    w->meta.checksum = bytes > 0 ? needle_checksum_for(version, w->data_crc) : 0;
    if (!w->is_delete)
        inherit_ttl(w, w->volume->sb.ttl);
    return needle_body_bytes(version, &w->meta, &w->meta.body_bytes);
}

/* ---- the record before ---- */

static int read_old_stamp(struct needle_old *old, const struct volume_gen *g, bool cached)
{
    uint8_t trail[NEEDLE_CHECKSUM_BYTES + NEEDLE_TIME_BYTES] = {0};
    uint64_t pos = needle_offset_bytes(old->value.offset) + NEEDLE_HEADER_BYTES + old->value.size;
    int rc = volume_gen_read_either(g, trail, g->version == NEEDLE_V3 ? sizeof trail : NEEDLE_CHECKSUM_BYTES, pos, cached);

    if (rc != 0)
        return rc;
    old->checksum = be32_get(trail);
    old->append_at_ns = be64_get(trail + NEEDLE_CHECKSUM_BYTES);
    return 0;
}

static int read_old_stub(struct needle_write *w, const struct volume_gen *g, bool cached)
{
    struct needle_old *old = &w->old;
    struct stub stub;
    int rc = volume_gen_read_stub(g, &(struct idx_row){w->fid.key, old->value.offset, old->value.size}, cached, &stub);

    if (rc != 0)
        return rc;
    old->cookie = stub.cookie;
    old->checksum = stub.checksum;
    old->append_at_ns = stub.append_at_ns;
    old->damaged = false;
    old->live = true;
    return 0;
}

/* Only the record itself can prove a cookie wrong. */
static bool find_old_in_table(struct needle_write *w, const struct volume_gen *g)
{
    struct needle_old *old = &w->old;
    struct version_entry entry;

    if (!version_table_find(g, &(struct idx_row){w->fid.key, old->value.offset, old->value.size}, &entry))
        return false;
    if (w->merged == NULL && !w->skip_cookie && !cookie_eq(entry.id.cookie, w->fid.cookie))
        return false;
    old->cookie = entry.id.cookie;
    old->checksum = entry.id.checksum;
    old->append_at_ns = entry.id.time_ns;
    old->damaged = false;
    old->live = true;
    return true;
}

int needle_write_read_old(struct needle_write *w, const struct volume_gen *g, const struct needle_value *value, bool cached)
{
    uint8_t head[NEEDLE_HEADER_BYTES];
    uint64_t pos = needle_offset_bytes(value->offset);
    uint64_t end = atomic_load_explicit(&g->end, memory_order_acquire);
    bool needs_stamp = w->is_delete || w->append_at_ns != 0 || w->want_replaced || w->undo.count > 0;
    struct needle_header h;
    int rc;

    w->old = (struct needle_old){.value = *value, .revision = g->revision, .damaged = true};
    if (volume_gen_has_stub(g, value->offset))
        return read_old_stub(w, g, cached);
    if (pos + needle_record_bytes(g->version, value->size) > end)
        return DFS_ECORRUPT;
    if (w->is_delete && cached && version_table_applies(g))
        return DFS_EAGAIN; /* even a read from the page cache would make the kernel fetch a missing page */
    if (w->is_delete && find_old_in_table(w, g))
        return 0;
    rc = volume_gen_read_either(g, head, sizeof head, pos, cached);
    if (rc != 0)
        return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
    rc = read_old_stamp(&w->old, g, cached);
    if (rc != 0 && (rc != DFS_EIO || needs_stamp)) /* a plain overwrite loses only the digest by it */
        return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
    needle_header_decode(head, &h);
    if (h.key != w->fid.key || h.size != value->size)
        return DFS_ECORRUPT;
    w->old.cookie = h.cookie;
    w->old.damaged = rc != 0;
    w->old.live = true;
    return 0;
}

int needle_write_check_cookie(const struct needle_write *w)
{
    if (!w->old.live || w->merged != NULL || (w->is_delete && w->skip_cookie))
        return 0;
    return cookie_eq(w->old.cookie, w->fid.cookie) ? 0 : DFS_ECOOKIE;
}

/* ---- unchanged? ---- */

/* Worth comparing: same length, and a rewrite would say nothing new.  An empty file carries nothing but its key and cookie. */
static bool may_be_same(const struct needle_write *w, const struct needle_value *old)
{
    if (w->is_delete || old->size != w->meta.body_bytes || !ttl_is_none(w->volume->sb.ttl))
        return false; /* where there is a ttl, a file lives from its last write on */
    if (w->generation != 0 && w->append_at_ns != 0)
        return false; /* the writer tells by the time */
    if (w->meta.body_bytes == 0)
        return true;
    return !w->explicit_ts && (w->meta.flags & NEEDLE_HAS_TTL) == 0;
}

static bool same_meta(const struct needle_write *w, const struct needle *old)
{
    const struct needle *n = &w->meta;

    return n->flags == old->flags && bytes_eq(n->name, old->name) && bytes_eq(n->mime, old->mime) &&
           bytes_eq(n->pairs, old->pairs);
}

/* What SeaweedFS and dfs write behind the data is short; a longer piece is simply a change. */
#define SAME_TRAIL_MAX 8192u

static int read_old_trail(const struct needle_write *w, uint8_t version, uint64_t pos, uint8_t *trail, struct needle *out)
{
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    uint64_t trail_at, n;
    int rc = volume_gen_read(w->gen, head, sizeof head, pos);

    if (rc != 0)
        return rc;
    trail_at = needle_trail_offset(version, w->meta.body_bytes, w->meta.data_bytes);
    n = needle_record_bytes(version, w->meta.body_bytes) - trail_at;
    if (n > SAME_TRAIL_MAX)
        return DFS_ETOOBIG;
    rc = volume_gen_read(w->gen, trail, (size_t)n, pos + trail_at);
    if (rc != 0)
        return rc;
    return needle_decode_split(version, bytes_of(head, sizeof head), bytes_of(trail, (size_t)n), out);
}

/* Reader pool.  Any doubt, an error too, is "not the same": then the record is appended, which is never wrong. */
static bool is_same(const struct needle_write *w, uint64_t pos)
{
    uint8_t version = w->gen->version, trail[SAME_TRAIL_MAX];
    struct needle old;
    uint64_t n = w->meta.data_bytes;
    struct stage_reader staged = stage_reader_of(w->stage);
    char *a = NULL;
    bool same = false;

    if (w->meta.body_bytes == 0)
        return true;
    if (read_old_trail(w, version, pos, trail, &old) != 0 || old.data_bytes != n ||
        !crc32c_matches(old.checksum, w->data_crc) || !same_meta(w, &old))
        return false;
    /* A replica stores the time it is given; only the very version that is here already is no news. */
    if (w->append_at_ns != 0 && w->append_at_ns != old.append_at_ns)
        return false;
    a = malloc(2 * (size_t)CHUNK_BYTES);
    if (a == NULL)
        return false;
    pos += needle_data_offset(version);
    for (uint64_t off = 0; off < n; off += CHUNK_BYTES) {
        size_t part = n - off < CHUNK_BYTES ? (size_t)(n - off) : CHUNK_BYTES;
        same = volume_gen_read(w->gen, a, part, pos + off) == 0 &&
               stage_reader_next(&staged, a + CHUNK_BYTES, part) == 0 && memcmp(a, a + CHUNK_BYTES, part) == 0;
        if (!same)
            break;
    }
    free(a);
    return same;
}

/* ---- into the queue ---- */

static void queue(struct needle_write *w)
{
    append_queue_write(w->volume->location->appends, w);
}

static void on_refused(struct loop_msg *msg)
{
    struct needle_write *w = CONTAINER_OF(msg, struct needle_write, msg);

    volume_unref(w->volume);
    w->done(w, w->rc);
}

/* Reader pool: the old record was not in the page cache, or has to be compared. */
static void run_old(struct work *work)
{
    struct needle_write *w = CONTAINER_OF(work, struct needle_write, work);
    struct needle_value value = w->old.value;
    int rc = needle_write_read_old(w, w->gen, &value, false);

    if (rc == DFS_ECORRUPT && w->privileged)
        rc = 0, w->old.live = true, w->old.cookie = w->fid.cookie; /* a repair may replace what nobody can read */
    if (rc == 0)
        rc = needle_write_check_cookie(w);
    if (rc == 0 && may_be_same(w, &value) && !volume_gen_has_stub(w->gen, value.offset))
        w->old.same = is_same(w, needle_offset_bytes(value.offset));
    volume_gen_unref(w->gen);
    w->gen = NULL;
    if (rc == 0) {
        w->old.looked = true;
        queue(w);
        return;
    }
    w->rc = rc;
    w->msg.run = on_refused;
    loop_post(w->loop, &w->msg);
}

/* Looks at what w replaces.  0: known, queue it.  DFS_EAGAIN: the reader pool goes on from here. */
static int look(struct needle_write *w, struct volume_gen *g)
{
    struct needle_value value;
    int rc = volume_gen_find(g, w->fid.key, &value);

    if (rc == DFS_ENOTFOUND || (rc == 0 && value.deleted)) {
        w->old.looked = true;
        return w->is_delete ? DFS_ENOTFOUND : 0;
    }
    if (rc != 0)
        return rc;
    if (!may_be_same(w, &value)) {
        rc = needle_write_read_old(w, g, &value, true);
        if (rc == 0) {
            w->old.looked = true;
            return needle_write_check_cookie(w);
        }
        if (rc != DFS_EAGAIN && !(rc == DFS_ECORRUPT && w->privileged))
            return rc;
    }
    w->old.value = value;
    return DFS_EAGAIN;
}

static int look_and_queue(struct needle_write *w)
{
    struct volume_gen *g = volume_gen_peek(w->volume);
    int rc;

    if (g == NULL)
        return DFS_EUNAVAILABLE;
    rc = fill_meta(w, g->version);
    if (rc != 0)
        return rc;
    /* A look-up that may block is the writer's; so is one whose answer depends on writes that are queued already. */
    rc = needle_map_may_block(g->map) ? 0 : look(w, g);
    if (rc == DFS_ENOTFOUND && w->is_delete)
        rc = 0; /* the put may be queued in front of it: the writer says */
    if (rc == 0) {
        queue(w);
        return 0;
    }
    if (rc != DFS_EAGAIN)
        return rc;
    w->gen = volume_gen_ref(w->volume);
    if (w->gen == NULL)
        return DFS_EUNAVAILABLE;
    if (w->gen != g) { /* exchanged this very moment: offsets of the other one mean nothing here */
        volume_gen_unref(w->gen);
        w->gen = NULL;
        queue(w);
        return 0;
    }
    w->work = (struct work){.run = run_old, .privileged = w->privileged};
    work_submit(w->volume->location->readers, &w->work);
    return 0;
}

int needle_write_start(struct needle_write *w)
{
    struct volume *v = store_find(w->store, w->fid.volume_id);
    int rc;

    if (!w->is_delete && fid_is_filler(&w->fid))
        return DFS_EINVAL;
    if (v == NULL)
        return DFS_ENOVOLUME;
    w->volume = v;
    w->old.looked = w->old.live = w->old.same = w->retried = false;
    w->unchanged = w->replaced = false;
    w->last_ns = atomic_load_explicit(&v->last_append_seen_ns, memory_order_relaxed);
    rc = needle_write_refusal(w, false);
    if (rc != 0)
        return rc;
    /* The last reference may go on the writer or a pool thread; from here it is the request's. */
    volume_ref(v);
    rc = look_and_queue(w);
    if (rc != 0)
        volume_unref(v);
    return rc;
}
