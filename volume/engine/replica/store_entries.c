/* Lists a replica's index entries, looks them up by key, and reads their records. */
#include "volume/engine/store_entries.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/rand.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/records/content.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/replica/replica_view.h"

/* Limits on the work for one page of a walk. */
#define PAGE_INDEX_ENTRIES (4u << 20)
#define PAGE_READ_BYTES (4u << 20)
/* Longer than the pause between two requests of one peer. */
#define HOLD_MS 10000u
#define PAGE_FULL 1

static void close_view(struct replica_view *view, struct entry_page *page)
{
    page->dat_bytes += view->reader.read_bytes;
    replica_view_close(view);
}

/* An unreadable record must not keep the others from being compared. */
static int describe(struct replica_view *view, const struct idx_row *row, bool keys_only, struct replica_entry *out)
{
    bool deletes = idx_row_deletes(row);
    struct version_id id;

    *out =
        (struct replica_entry){.key = row->key, .size = deletes ? 0 : row->size, .kind = deletes ? ENTRY_TOMBSTONE : ENTRY_UNREAD};
    if (keys_only && !deletes)
        return 0;
    int rc = replica_view_version(view, row, &id);
    if (rc != 0)
        return rc == DFS_ENOMEM ? rc : 0;
    out->time_ns = id.time_ns;
    if (!deletes) {
        out->kind = ENTRY_LIVE;
        out->checksum = id.checksum;
        out->cookie = id.cookie;
        out->hash = version_hash(&id, view->inherited_ns);
    }
    return 0;
}

bool replica_entry_has_cookie(const struct replica_entry *row, uint32_t cookie, uint64_t inherited_ns)
{
    return row->hash == version_hash(&(struct version_id){row->key, row->time_ns, cookie, row->size, row->checksum}, inherited_ns);
}

/* ---- walks ---- */

struct listing {
    struct replica_view view;
    struct entry_walk *walk;
    struct entry_page *page;
    uint32_t room;
};

static int list_entry(void *arg, const struct idx_row *row)
{
    struct listing *l = arg;
    uint32_t bucket = digest_bucket_of(row->key);
    struct idx_row live;

    l->walk->next++;
    if ((l->walk->buckets[bucket / 8] >> (bucket % 8) & 1) == 0)
        return 0;
    int rc = replica_view_find(&l->view, row->key, &live);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    bool stands = idx_row_deletes(row) ? rc != 0 && row->key != 0 : rc == 0 && live.offset.units8 == row->offset.units8;
    if (!stands)
        return 0;

    struct replica_entry *out = &l->page->entries[l->page->count];
    rc = describe(&l->view, row, l->walk->keys_only, out);
    if (rc != 0)
        return rc;
    if (out->kind == ENTRY_UNREAD || l->walk->since_ns == 0 || out->time_ns > l->walk->since_ns)
        l->page->count++;
    return l->page->count == l->room || l->view.reader.read_bytes >= PAGE_READ_BYTES ? PAGE_FULL : 0;
}

static int list_page(struct listing *l, uint64_t opening)
{
    struct entry_walk *w = l->walk;
    uint64_t files = rand_mix64(rand_mix64(opening) ^ l->view.gen->revision) | 1;

    if (w->files == 0) {
        w->files = files;
        w->next = w->since_ns != 0 ? replica_view_entry_after(&l->view, w->since_ns) : 0;
        w->end = l->view.entry_count;
    }
    if (w->files != files || w->end > l->view.entry_count || w->next > w->end)
        return DFS_ESTALE;

    uint64_t from = w->next;
    int rc = replica_view_each_entry(&l->view, from, min_u64(w->end, from + PAGE_INDEX_ENTRIES), list_entry, l);
    l->page->idx_bytes += (w->next - from) * idx_row_bytes(l->view.volume->offset_width);
    if (w->next < w->end)
        replica_view_hold(&l->view, HOLD_MS);
    return rc == PAGE_FULL ? 0 : rc;
}

int store_entries_list(struct store *s, struct entry_walk *walk, struct entry_page *page)
{
    struct listing l = {.walk = walk, .page = page, .room = page->count};
    struct replica_facts facts;
    int rc = replica_view_open(s, page->volume_id, &l.view);

    page->count = 0;
    if (rc != 0)
        return rc;
    rc = store_replica_facts(s, page->volume_id, &facts);
    if (rc == 0)
        rc = list_page(&l, facts.opening);
    close_view(&l.view, page);
    return rc;
}

/* ---- by key ---- */

static int find_entry(struct replica_view *view, bool keys_only, struct replica_entry *row, struct idx_row *place)
{
    int rc = replica_view_find(view, row->key, place);

    if (rc == 0)
        return describe(view, place, keys_only, row);
    *row = (struct replica_entry){.key = row->key, .kind = ENTRY_ABSENT};
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int store_entries_find(struct store *s, bool keys_only, struct entry_page *page)
{
    struct replica_view view;
    struct idx_row place;
    int rc = replica_view_open(s, page->volume_id, &view);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < page->count && rc == 0; i++)
        rc = find_entry(&view, keys_only, &page->entries[i], &place);
    close_view(&view, page);
    return rc;
}

/* ---- records ---- */

struct extent {
    uint64_t pos;
    size_t bytes;             /* 0: there is nothing to read */
    struct needle_offset stub; /* if it is not 0, the bytes are in the shards */
};

/* Shortens the page to the records that fit. */
static int locate(struct replica_view *view, const struct record_read *read, struct entry_page *page, struct extent *at)
{
    size_t left = read->room;
    uint32_t count = read->offset != 0 && page->count > 1 ? 1 : page->count, i;

    for (i = 0; i < count && left > 0; i++) {
        struct replica_entry *row = &page->entries[i];
        struct idx_row place;
        int rc = find_entry(view, true, row, &place);

        if (rc != 0)
            return rc;
        if (row->kind == ENTRY_ABSENT)
            continue;
        uint64_t bytes = needle_record_bytes(view->gen->version, row->size);
        if (read->offset >= bytes)
            return DFS_ESTALE;
        if (bytes > left && i > 0)
            break;
        at[i] = (struct extent){needle_offset_bytes(place.offset) + read->offset, min_u64(bytes - read->offset, left), {0}};
        if (volume_gen_has_stub(view->gen, place.offset))
            at[i].stub = place.offset;
        row->hash = place.offset.units8 << 16 | view->gen->revision;
        left -= at[i].bytes;
    }
    page->count = i;
    return 0;
}

static bool is_over(uint8_t version, const struct record_read *read, const struct needle *n, struct replica_entry *row)
{
    if (!needle_expired(version, n, read->now_s))
        return false;
    row->kind = ENTRY_EXPIRED;
    row->time_ns = n->append_at_ns;
    return true;
}

/* Checks the expiry of a record that would be sent in pieces, whose TTL is in the last piece. */
static bool long_one_is_over(const struct volume_gen *g, const struct record_read *read, struct replica_entry *row,
                             struct extent at)
{
    uint8_t *trail;
    struct needle n;

    if (read->now_s == 0 || read->offset != 0 || at.bytes == 0 || at.bytes == needle_record_bytes(g->version, row->size))
        return false;
    trail = malloc(NEEDLE_TRAILER_MAX);
    bool over = trail != NULL &&
                volume_gen_read_needle(g, &(struct idx_row){row->key, needle_offset_of(at.pos), row->size}, trail, &n) == 0 &&
                is_over(g->version, read, &n, row);
    free(trail);
    return over;
}

/* `record` is already in the buffer, at or after read->used. */
static void keep_record(uint8_t version, struct record_read *read, struct bytes record, struct replica_entry *row)
{
    struct needle n;
    struct bytes data;

    if (read->now_s != 0 && read->offset == 0 && needle_decode(version, record, &n, &data) == 0 &&
        is_over(version, read, &n, row))
        return;
    row->kind = ENTRY_LIVE;
    if (record.p != read->buf + read->used)
        memmove(read->buf + read->used, record.p, record.n);
    read->used += record.n;
}

/* The record stays ENTRY_UNREAD if the shards cannot supply it. It is never salvaged, because they may be able to later. After
 * DFS_EUNAVAILABLE the page tries no more, so that the peer's call does not wait for one timeout after another. */
static void read_from_shards(const struct volume_gen *g, struct record_read *read, struct replica_entry *row, struct extent at)
{
    char *to = read->buf + read->used;

    if (read->shards_offline)
        return;
    int rc = volume_gen_read_record(g, &(struct idx_row){row->key, at.stub, row->size}, read->offset, at.bytes, to);

    read->shards_offline = rc == DFS_EUNAVAILABLE;
    if (rc == 0)
        keep_record(g->version, read, bytes_of(to, at.bytes), row);
}

/* Reads adjacent records with one call. After an error it reads them one by one, to find the record that fails. */
static void read_extents(const struct volume_gen *g, struct record_read *read, struct entry_page *page, const struct extent *at)
{
    bool singly = false;

    for (uint32_t i = 0; i < page->count;) {
        char *to = read->buf + read->used;
        size_t bytes = at[i].bytes;
        uint32_t end = i + 1;

        if (at[i].stub.units8 != 0) {
            page->dat_bytes += bytes;
            read_from_shards(g, read, &page->entries[i], at[i]);
            i++;
            continue;
        }
        while (!singly && bytes != 0 && end < page->count && at[end].pos == at[i].pos + bytes)
            bytes += at[end++].bytes;
        page->dat_bytes += bytes;
        if (bytes != 0 && volume_gen_read(g, to, bytes, at[i].pos) == 0) {
            for (; i < end; to += at[i++].bytes)
                keep_record(g->version, read, bytes_of(to, at[i].bytes), &page->entries[i]);
        } else if (end - i > 1) {
            singly = true;
        } else {
            if (bytes != 0 && read->salvages && volume_gen_salvage(g, to, bytes, at[i].pos) == 0)
                keep_record(g->version, read, bytes_of(to, bytes), &page->entries[i]);
            i++;
        }
    }
}

int store_entries_read(struct store *s, struct record_read *read, struct entry_page *page)
{
    struct replica_view view;
    struct extent *at = calloc((size_t)page->count + 1, sizeof *at);
    int rc = at == NULL ? DFS_ENOMEM : replica_view_open(s, page->volume_id, &view);

    read->used = 0;
    read->shards_offline = false;
    if (rc == 0) {
        rc = locate(&view, read, page, at);
        if (rc == 0 && !long_one_is_over(view.gen, read, page->entries, at[0]))
            read_extents(view.gen, read, page, at);
        if (read->more)
            replica_view_hold(&view, HOLD_MS);
        close_view(&view, page);
    }
    free(at);
    return rc;
}

bool store_read_only_is_persistent(struct store *s, uint32_t volume_id)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume *v = store_get(s, volume_id);
    struct volume_vif vif;

    if (v == NULL)
        return false;
    bool kept = volume_vif_read(volume_path(v, ".vif", path), &vif) == 0 && (vif.read_only || vif.read_only_can_delete);
    volume_unref(v);
    return kept;
}
