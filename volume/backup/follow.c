/* Appends what a replica has gained and lost to the files of a backup, in rounds.  A further round is needed only if a record was
 * deleted and punched after its index entry was read. */
#include "volume/backup/follow.h"

#include <fcntl.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/needle_scan.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "volume/backup/file_repair.h"
#include "volume/backup/point_bugs.h"
#include "volume/backup/point_volume.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/stub_table.h"

#define SERVICE            "/volume_server_pb.VolumeServer/"
#define SILENCE_MS         30000u
#define ROUNDS_MAX         8u
#define TAIL_BYTES         64u /* at the end of a file; they hold the time of the last record, and are never punched */
/* Fewer unwanted bytes between two records cost less than a round trip.  After a comparison they are mostly records that the backup
 * has. */
#define GAP_BYTES          (256u << 10)
#define COMPARED_GAP_BYTES (32u << 10)
/* The ranges that are requested before the first of them is read, so that a larger gap does not cost a round trip either.  Each
 * takes a thread of the server, and a run, which copies several volumes at once, must leave half of those to other calls.
 * No range is added while so many bytes are still to be read. */
#define BATCHES_MAX        4u
#define AHEAD_BYTES        (8u << 20)
/* Such a piece has waited for the link or for the server's budget.  With further ranges, that wait could reach SILENCE_MS. */
#define SLOW_PIECE_MS      1000u

struct buffer {
    uint8_t *p;
    size_t n, cap;
};

struct row_list {
    struct idx_row *v;
    size_t count, cap;
};

/* The replica, as of the last status. */
struct source {
    uint64_t bytes[ARRIVAL_VIF];
    uint64_t modified_s;
    uint32_t revision;
    unsigned width;
    uint8_t version;
    bool is_legacy; /* on a server of SeaweedFS; its files tell the version, and perhaps the width */
};

struct update {
    struct follow *follow;
    const struct addr *server;
    struct source source;
    struct backup_volume next;
    bool is_new;
    int fd[ARRIVAL_VIF];
    struct buffer pending[ARRIVAL_VIF]; /* follows next.bytes */
    struct row_list unreadable;         /* the source's live records that this round has found corrupt */
};

/* One range of the source's index. */
struct round {
    struct update *update;
    bool is_whole; /* the range begins with the first entry, so a key that it lacks is gone */
    struct buffer rows, fingerprints;
    struct needle_map *theirs, *ours; /* the last entry of each key; that of a deleted key has offset 0 */
    struct needle_map *seeded;
    int seed_fd;
    struct row_list wanted;
};

static int add_row(struct row_list *list, const struct idx_row *row)
{
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    list->v[list->count++] = *row;
    return 0;
}

/* Returns room for n more bytes, which count as used; or NULL. */
static uint8_t *extend(struct buffer *b, size_t n)
{
    if (!ARRAY_RESERVE(b->p, b->cap, b->n + n + 1))
        return NULL;
    b->n += n;
    return b->p + b->n - n;
}

static int append_bytes(void *buffer, struct bytes more)
{
    uint8_t *room = extend(buffer, more.n);

    if (room != NULL)
        memcpy(room, more.p, more.n);
    return room != NULL ? 0 : DFS_ENOMEM;
}

static uint64_t record_bytes(const struct update *u, const struct idx_row *row)
{
    return needle_record_bytes(u->source.version, row->size);
}

/* ---- the server ---- */

static int failed(struct update *u, int rc, const char *why)
{
    if (rc != 0)
        snprintf(u->follow->why, sizeof u->follow->why, "%s", why[0] != '\0' ? why : dfs_err_text(rc));
    return rc;
}

static int ask_status(struct update *u)
{
    VolumeServerPb__ReadVolumeFileStatusRequest q = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_REQUEST__INIT;
    struct grpc_sync_call ask = {.to = u->server,
                                 .path = SERVICE "ReadVolumeFileStatus",
                                 .request = &q.base,
                                 .response_type = &volume_server_pb__read_volume_file_status_response__descriptor,
                                 .silence_ms = SILENCE_MS};
    ProtobufCMessage *response;

    q.volume_id = u->next.id;
    q.tolerates_holes = true;
    int rc = grpc_caller_call(u->follow->caller, &ask, &response);
    if (rc != 0)
        return failed(u, rc, ask.why);
    const VolumeServerPb__ReadVolumeFileStatusResponse *m = (const void *)response;
    uint32_t width = m->volume_info != NULL ? m->volume_info->bytes_offset : 0;
    bool has_width = width == 4 || width == 5;

    u->source = (struct source){.bytes = {m->dat_file_size, m->idx_file_size},
                                .modified_s = min_u64(m->dat_file_timestamp_seconds, UINT32_MAX),
                                .revision = m->compaction_revision,
                                .width = has_width ? width : u->source.width,
                                .version = m->copies_parts ? (uint8_t)m->version : u->source.version,
                                .is_legacy = !m->copies_parts};
    bool is_valid = !m->copies_parts || (m->version >= NEEDLE_V1 && m->version <= NEEDLE_V3 && has_width &&
                                         m->idx_file_size % idx_row_bytes(width) == 0);

    if (!is_valid || m->dat_file_size > idx_addressable_end(POINT_OFFSET_WIDTH) || strcmp(m->collection, u->next.collection) != 0)
        rc = failed(u, DFS_EPROTO, "");
    protobuf_c_message_free_unpacked(response, NULL);
    return rc;
}

/* A byte range of a file on the server, which goes to take() in pieces. */
struct range {
    struct update *update;
    const char *suffix;
    uint64_t pos, end;
    int (*take)(void *arg, struct bytes piece);
    void *arg;

    VolumeServerPb__CopyFileRequest request;
    struct grpc_sync_call ask;
    struct grpc_stream *stream; /* NULL after its end */
    uint64_t unwanted_bytes;    /* that are still to arrive before `pos` */
};

/* It has any length, or is missing. */
static bool is_vif(const struct range *r)
{
    return r->suffix == backup_suffixes[ARRIVAL_VIF];
}

/* The caller closes r->stream, and does not move the range until then. */
static int request_range(struct range *r)
{
    struct update *u = r->update;
    VolumeServerPb__CopyFileRequest *q = &r->request;

    volume_server_pb__copy_file_request__init(q);
    q->volume_id = u->next.id;
    q->collection = u->next.collection;
    q->compaction_revision = u->source.revision;
    q->ext = (char *)(uintptr_t)r->suffix;
    r->unwanted_bytes = u->source.is_legacy ? r->pos : 0;
    q->start_offset = r->pos - r->unwanted_bytes;
    q->stop_offset = r->end;
    q->ignore_source_file_not_found = is_vif(r);
    q->tolerates_holes = true;
    r->ask = (struct grpc_sync_call){.to = u->server,
                                     .path = SERVICE "CopyFile",
                                     .request = &q->base,
                                     .response_type = &volume_server_pb__copy_file_response__descriptor,
                                     .silence_ms = SILENCE_MS};
    int rc = grpc_stream_open(u->follow->caller, &r->ask, &r->stream);
    return failed(u, rc, r->ask.why);
}

static int take_piece(struct range *r, const ProtobufCMessage *message)
{
    const VolumeServerPb__CopyFileResponse *m = (const void *)message;
    struct follow *f = r->update->follow;
    size_t skipped = (size_t)min_u64(m->file_content.len, r->unwanted_bytes), n = m->file_content.len - skipped;

    if (n > r->end - r->pos)
        return failed(r->update, DFS_EPROTO, "");
    r->unwanted_bytes -= skipped;
    r->pos += n;
    f->fetched_bytes += m->file_content.len;
    f->on_fetched(f->arg, m->file_content.len);
    return n > 0 ? r->take(r->arg, bytes_of(m->file_content.data + skipped, n)) : 0;
}

/* Waits for the next piece, or for the end of the stream. */
static int receive_piece(struct range *r)
{
    const ProtobufCMessage *message;
    int rc = grpc_stream_next(r->stream, &message);

    if (rc != 0)
        return failed(r->update, rc, r->ask.why);
    if (message != NULL)
        return take_piece(r, message);
    grpc_stream_close(r->stream);
    r->stream = NULL;
    return r->pos < r->end && !is_vif(r) ? failed(r->update, DFS_ESTALE, "a file has become shorter") : 0;
}

static int fetch(struct range r)
{
    if (r.pos >= r.end)
        return 0;
    int rc = request_range(&r);
    while (rc == 0 && r.stream != NULL)
        rc = receive_piece(&r);
    grpc_stream_close(r.stream);
    return rc;
}

static int fetch_to_buffer(struct update *u, const char *suffix, uint64_t from, uint64_t to, struct buffer *out)
{
    return fetch((struct range){.update = u, .suffix = suffix, .pos = from, .end = to, .take = append_bytes, .arg = out});
}

static int add_to_crc(void *crc, struct bytes piece)
{
    *(uint64_t *)crc = crc32c((uint32_t) * (uint64_t *)crc, piece.p, piece.n);
    return 0;
}

/* Identifies the replica's files up to those lengths. */
static int fetch_tail_crc(struct update *u, const uint64_t bytes[ARRIVAL_VIF], uint64_t *crc)
{
    int rc = 0;

    *crc = 0;
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++) /* the superblock is left out, because its placement may change */
        rc = fetch((struct range){.update = u,
                                  .suffix = backup_suffixes[i],
                                  .pos = max_u64(bytes[i], TAIL_BYTES + SUPERBLOCK_BYTES) - TAIL_BYTES,
                                  .end = bytes[i],
                                  .take = add_to_crc,
                                  .arg = crc});
    return rc;
}

/* The tails of a legacy replica would cost its whole files, so it counts only if it has not changed at all. */
static bool has_only_grown(struct update *u)
{
    const struct backup_volume *old = u->follow->volume;
    const struct volume_history *h = &old->history;
    uint64_t crc;

    if (h->source_bytes[ARRIVAL_DAT] == 0 || strcmp(old->server, u->next.server) != 0 || h->source_revision != u->source.revision)
        return false;
    if (u->source.is_legacy)
        return memcmp(h->source_bytes, u->source.bytes, sizeof h->source_bytes) == 0;
    return h->source_width == u->source.width && h->source_bytes[ARRIVAL_DAT] <= u->source.bytes[ARRIVAL_DAT] &&
           h->source_bytes[ARRIVAL_IDX] <= u->source.bytes[ARRIVAL_IDX] && fetch_tail_crc(u, h->source_bytes, &crc) == 0 &&
           crc == h->source_tail_crc;
}

/* ---- appending ---- */

static int write_pending(struct update *u)
{
    int rc = 0;

    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++) {
        struct buffer *b = &u->pending[i];

        if (b->n == 0)
            continue;
        rc = disk_write_sparse(u->fd[i], b->p, b->n, u->next.bytes[i]);
        if (rc == 0 && b->n >= RAW_PIECE_BYTES) /* or the link would be idle while the final flush writes it all */
            rc = disk_writeback_start(u->fd[i], u->next.bytes[i], b->n);
        u->next.crc[i] = crc32c((uint32_t)u->next.crc[i], b->p, b->n);
        u->next.bytes[i] += b->n;
        b->n = 0;
    }
    return rc;
}

static bool find_live(struct needle_map *map, uint64_t key, struct idx_row *out)
{
    struct needle_value v;

    if (map == NULL || needle_map_get(map, key, &v) != 0 || v.offset.units8 == 0)
        return false;
    *out = (struct idx_row){key, v.offset, v.size};
    return true;
}

/* Indexes the last `bytes` of the pending .dat as the key's new record or tombstone. */
static int index_record(struct round *r, uint64_t key, uint32_t size, uint64_t bytes)
{
    struct update *u = r->update;
    uint64_t *live_bytes = &u->next.history.live_bytes, pos = u->next.bytes[ARRIVAL_DAT] + u->pending[ARRIVAL_DAT].n - bytes;
    struct idx_row old, row = {key, needle_offset_of(pos), size};
    uint8_t *room = extend(&u->pending[ARRIVAL_IDX], POINT_ROW_BYTES);

    if (room == NULL || pos >= idx_addressable_end(POINT_OFFSET_WIDTH))
        return room == NULL ? DFS_ENOMEM : DFS_ETOOBIG;
    idx_row_encode(POINT_OFFSET_WIDTH, &row, room);
    *live_bytes -= find_live(r->ours, key, &old) ? min_u64(*live_bytes, record_bytes(u, &old)) : 0;
    *live_bytes += idx_row_deletes(&row) ? 0 : bytes;
    return u->pending[ARRIVAL_DAT].n >= RAW_PIECE_BYTES ? write_pending(u) : 0;
}

static bool is_intact(const struct update *u, const struct idx_row *row, const uint8_t *record)
{
    size_t bytes = (size_t)record_bytes(u, row);
    struct needle_scan_item item;

    needle_scan_step(u->source.version, bytes_of(record, bytes), 0, bytes, &item);
    return item.kind == NEEDLE_SCAN_RECORD && idx_row_agrees(row, &item.header);
}

/* Reads a record, of the backup or of a seed, to the end of the pending .dat.  If it is unreadable, it has zeros.  NULL: no memory.
 */
static uint8_t *read_record(struct update *u, int fd, const struct idx_row *row)
{
    size_t bytes = (size_t)record_bytes(u, row);
    uint8_t *room = extend(&u->pending[ARRIVAL_DAT], bytes);

    if (room != NULL && disk_read(fd, room, bytes, needle_offset_bytes(row->offset), NULL) != 0)
        memset(room, 0, bytes);
    return room;
}

/* Whether the pending .dat ends with a record that the backup has already, byte for byte. */
static bool is_duplicate(struct round *r, const struct idx_row *row)
{
    struct update *u = r->update;
    size_t bytes = (size_t)record_bytes(u, row);
    struct idx_row found;

    if (!find_live(r->ours, row->key, &found) || found.size != row->size)
        return false;
    const uint8_t *ours = read_record(u, u->fd[ARRIVAL_DAT], &found);

    if (ours == NULL)
        return false;
    u->pending[ARRIVAL_DAT].n -= bytes;
    return memcmp(ours, ours - bytes, bytes) == 0;
}

/* Keeps the record at the end of the pending .dat if it is intact and new, and otherwise takes it back.  DFS_ECORRUPT. */
static int accept_record(struct round *r, const struct idx_row *row)
{
    struct update *u = r->update;
    struct buffer *dat = &u->pending[ARRIVAL_DAT];
    size_t bytes = (size_t)record_bytes(u, row);
    int rc = is_intact(u, row, dat->p + dat->n - bytes) ? 0 : DFS_ECORRUPT;

    if (rc == 0 && !(u->source.is_legacy && is_duplicate(r, row)))
        return index_record(r, row->key, row->size, bytes);
    dat->n -= bytes;
    return rc;
}

/* Reads the cookie, checksum and time of a stored record. */
static int read_identity(int fd, uint8_t version, const struct idx_row *row, struct needle *out)
{
    uint8_t head[NEEDLE_HEADER_BYTES] = {0}, trail[NEEDLE_CHECKSUM_BYTES + NEEDLE_TIME_BYTES] = {0};
    uint64_t pos = needle_offset_bytes(row->offset);
    struct needle_header h;
    int rc = disk_read(fd, head, sizeof head, pos, NULL);

    if (rc == 0)
        rc = disk_read(fd, trail, version == NEEDLE_V3 ? sizeof trail : NEEDLE_CHECKSUM_BYTES, pos + sizeof head + row->size, NULL);
    needle_header_decode(head, &h);
    *out =
        (struct needle){.cookie = h.cookie, .checksum = be32_get(trail), .append_at_ns = be64_get(trail + NEEDLE_CHECKSUM_BYTES)};
    return rc == 0 && !idx_row_agrees(row, &h) ? DFS_ECORRUPT : rc;
}

/* A record that cannot be read is deleted all the same, because the index entry decides. */
static int delete_if_gone(uint64_t key, const struct needle_value *value, void *arg)
{
    struct round *r = arg;
    struct update *u = r->update;
    struct idx_row row = {key, value->offset, value->size}, theirs;
    struct needle_value listed;
    struct needle old;
    uint8_t tombstone[NEEDLE_TOMBSTONE_MAX];

    if (idx_row_deletes(&row) || find_live(r->theirs, key, &theirs) ||
        (INJECTED(POINT_BUG_NO_TOMBSTONES) && needle_map_get(r->theirs, key, &listed) != 0))
        return 0;
    if (read_identity(u->fd[ARRIVAL_DAT], u->source.version, &row, &old) != 0)
        old = (struct needle){.cookie = NEEDLE_COOKIE_CATCH_UP};
    size_t n = needle_encode_tombstone(u->source.version, &(struct needle_header){old.cookie, key, 0}, old.checksum,
                                       max_u64(old.append_at_ns + 1, u->source.modified_s * NS_PER_S), tombstone);
    int rc = append_bytes(&u->pending[ARRIVAL_DAT], bytes_of(tombstone, n));
    return rc != 0 ? rc : index_record(r, key, IDX_SIZE_TOMBSTONE, n);
}

/* ---- fetching records ---- */

/* The wanted records of one call. */
struct batch {
    struct round *round;
    const struct idx_row *next, *end;
    uint64_t pos; /* of the next byte to arrive */
    struct range range;
};

static int take_records(void *arg, struct bytes piece)
{
    struct batch *b = arg;
    struct update *u = b->round->update;
    int rc = 0;

    while (piece.n > 0 && b->next < b->end && rc == 0) {
        uint64_t start = needle_offset_bytes(b->next->offset), end = start + record_bytes(u, b->next);
        size_t n = (size_t)min_u64(piece.n, (b->pos < start ? start : end) - b->pos);

        if (b->pos >= start)
            rc = append_bytes(&u->pending[ARRIVAL_DAT], bytes_of(piece.p, n));
        b->pos += n;
        piece = bytes_of(piece.p + n, piece.n - n);
        if (rc != 0 || b->pos < end)
            continue;
        rc = accept_record(b->round, b->next);
        if (rc == DFS_ECORRUPT) /* key 0 is a filler's */
            rc = b->next->key != 0 ? add_row(&u->unreadable, b->next) : 0;
        b->next++;
    }
    return rc;
}

static int by_offset(const void *a, const void *b)
{
    const struct idx_row *x = a, *y = b;

    return (x->offset.units8 > y->offset.units8) - (x->offset.units8 < y->offset.units8);
}

/* Requests the wanted records from `row` on, up to the next large gap. */
static int request_batch(struct round *r, const struct idx_row *row, struct batch *b)
{
    struct update *u = r->update;
    const struct idx_row *last = r->wanted.v + r->wanted.count;
    uint64_t gap_bytes = r->fingerprints.n > 0 ? COMPARED_GAP_BYTES : GAP_BYTES;
    uint64_t end = needle_offset_bytes(row->offset);

    if (u->source.is_legacy) /* each range costs all bytes before it */
        gap_bytes = u->source.bytes[ARRIVAL_DAT];
    *b = (struct batch){.round = r, .next = row, .pos = end};
    for (; row < last && needle_offset_bytes(row->offset) - end <= gap_bytes; row++) /* an overlap wraps around */
        end = needle_offset_bytes(row->offset) + record_bytes(u, row);
    b->end = row;
    b->range = (struct range){
        .update = u, .suffix = backup_suffixes[ARRIVAL_DAT], .pos = b->pos, .end = end, .take = take_records, .arg = b};
    return request_range(&b->range);
}

/* The batches that are under way. */
struct batch_ring {
    struct batch v[BATCHES_MAX];
    size_t requested, ended;
    bool has_received;
    uint64_t slow_until_ms;
};

static bool may_request(const struct batch_ring *ring)
{
    uint64_t bytes = 0;

    if (!ring->has_received || clock_mono_ms() < ring->slow_until_ms)
        return ring->ended == ring->requested;
    for (size_t i = ring->ended; i < ring->requested; i++) {
        const struct range *range = &ring->v[i % BATCHES_MAX].range;

        bytes += range->end - range->pos;
    }
    return bytes < AHEAD_BYTES && ring->requested - ring->ended < BATCHES_MAX;
}

static int advance_first_batch(struct batch_ring *ring)
{
    struct range *first = &ring->v[ring->ended % BATCHES_MAX].range;
    uint64_t began_ms = clock_mono_ms();
    int rc = receive_piece(first);
    uint64_t now_ms = clock_mono_ms();

    if (now_ms - began_ms >= SLOW_PIECE_MS)
        ring->slow_until_ms = now_ms + SILENCE_MS;
    ring->has_received = true;
    ring->ended += first->stream == NULL;
    return rc;
}

static int fetch_wanted(struct round *r)
{
    struct batch_ring ring = {0};
    int rc = 0;

    if (r->wanted.count == 0)
        return 0;
    qsort(r->wanted.v, r->wanted.count, sizeof *r->wanted.v, by_offset);
    const struct idx_row *row = r->wanted.v, *last = row + r->wanted.count;
    while (rc == 0 && (row < last || ring.ended < ring.requested)) {
        if (row < last && may_request(&ring)) {
            struct batch *b = &ring.v[ring.requested++ % BATCHES_MAX];

            rc = request_batch(r, row, b);
            row = b->end;
        } else {
            rc = advance_first_batch(&ring);
        }
    }
    for (size_t i = 0; i < BATCHES_MAX; i++)
        grpc_stream_close(ring.v[i].range.stream);
    return rc;
}

/* ---- comparing ---- */

static int put_entry(struct needle_map *map, const struct idx_row *row)
{
    return idx_row_deletes(row) ? needle_map_put(map, row->key, needle_offset_of(0), 0, NULL, NULL)
                                : needle_map_put(map, row->key, row->offset, row->size, NULL, NULL);
}

static int note_ours(void *arg, const struct idx_row *row)
{
    struct round *r = arg;
    struct needle_value value;

    return r->is_whole || needle_map_get(r->theirs, row->key, &value) == 0 ? put_entry(r->ours, row) : 0;
}

static int add_live_bytes(uint64_t, const struct needle_value *value, void *arg)
{
    struct update *u = arg;

    u->next.history.live_bytes += value->offset.units8 != 0 ? needle_record_bytes(u->source.version, value->size) : 0;
    return 0;
}

static struct idx_row row_at(const struct round *r, size_t at)
{
    struct idx_row row;

    idx_row_decode(r->update->source.width, r->rows.p + at, &row);
    return row;
}

static int load_entries(struct round *r)
{
    struct update *u = r->update;
    int rc = needle_map_memory_new(NULL, POINT_OFFSET_WIDTH, 0, &r->theirs);

    if (rc == 0)
        rc = needle_map_memory_new(NULL, POINT_OFFSET_WIDTH, 0, &r->ours);
    for (size_t at = 0; at < r->rows.n && rc == 0; at += idx_row_bytes(u->source.width)) {
        struct idx_row row = row_at(r, at);

        rc = put_entry(r->theirs, &row);
    }
    if (rc == 0 && (r->is_whole || r->rows.n > 0))
        rc = idx_file_each(u->fd[ARRIVAL_IDX], POINT_OFFSET_WIDTH, 0, u->next.bytes[ARRIVAL_IDX], note_ours, r);
    if (rc != 0 || !r->is_whole)
        return rc;
    u->next.history.live_bytes = 0;
    return needle_map_each(r->ours, false, add_live_bytes, u);
}

/* Whether the map's record of that key is the same version as the source's.  *found is its entry then. */
static bool has_same(const struct round *r, struct needle_map *map, int fd, const struct idx_row *row, const uint8_t *fingerprint,
                     struct idx_row *found)
{
    uint8_t own[RAW_FINGERPRINT_BYTES];
    struct needle n;

    if (fingerprint == NULL || !find_live(map, row->key, found) || found->size != row->size ||
        read_identity(fd, r->update->source.version, found, &n) != 0)
        return false;
    raw_fingerprint(&n, own);
    return memcmp(own, fingerprint, sizeof own) == 0;
}

/* DFS_ECORRUPT: the record must be fetched instead. */
static int copy_from_seed(struct round *r, const struct idx_row *row)
{
    struct update *u = r->update;
    int rc = read_record(u, r->seed_fd, row) != NULL ? accept_record(r, row) : DFS_ENOMEM;

    u->follow->seeded_bytes += rc == 0 ? record_bytes(u, row) : 0;
    return rc;
}

/* A backup without points has stored the files that had no intact replica, with their fingerprints. */
static bool is_stored_corrupt(struct update *u, const struct idx_row *row)
{
    if (u->follow->volume->corrupt == 0)
        return false;
    const uint8_t *record = read_record(u, u->fd[ARRIVAL_DAT], row);

    if (record == NULL)
        return true;
    u->pending[ARRIVAL_DAT].n -= (size_t)record_bytes(u, row);
    return !is_intact(u, row, record);
}

static int obtain(struct round *r, const struct idx_row *row, const uint8_t *fingerprint)
{
    struct update *u = r->update;
    struct idx_row found;

    if (!u->follow->was_changed && has_same(r, r->ours, u->fd[ARRIVAL_DAT], row, fingerprint, &found) &&
        !is_stored_corrupt(u, &found))
        return 0;
    int rc = has_same(r, r->seeded, r->seed_fd, row, fingerprint, &found) ? copy_from_seed(r, &found) : DFS_ECORRUPT;
    if (rc != DFS_ECORRUPT)
        return rc;
    bool is_inside = needle_offset_bytes(row->offset) + record_bytes(u, row) <= u->source.bytes[ARRIVAL_DAT];
    return add_row(is_inside ? &r->wanted : &u->unreadable, row);
}

static int obtain_all(struct round *r)
{
    size_t step = idx_row_bytes(r->update->source.width);
    int rc = 0;

    for (size_t at = 0; at < r->rows.n && rc == 0; at += step) {
        struct idx_row row = row_at(r, at), last;

        if (idx_row_deletes(&row) || !find_live(r->theirs, row.key, &last) || last.offset.units8 != row.offset.units8)
            continue;
        rc = obtain(r, &row, r->fingerprints.n > 0 ? r->fingerprints.p + at / step * RAW_FINGERPRINT_BYTES : NULL);
    }
    return rc != 0 ? rc : fetch_wanted(r);
}

/* ---- repairing ---- */

struct repair {
    struct round *round;
    struct file_repair file;
    struct idx_row theirs; /* the source's entry for the record that is being checked */
};

static int fetch_replacement(void *arg, struct bytes *out)
{
    struct repair *p = arg;
    struct update *u = p->round->update;
    struct buffer record = {0};
    uint64_t pos = needle_offset_bytes(p->theirs.offset);
    int rc = fetch_to_buffer(u, backup_suffixes[ARRIVAL_DAT], pos, pos + record_bytes(u, &p->theirs), &record);

    *out = bytes_of(record.p, record.n);
    return rc;
}

static int check_record(uint64_t key, const struct needle_value *value, void *arg)
{
    struct repair *p = arg;
    struct idx_row ours = {key, value->offset, value->size};

    if (file_repair_is_complete(&p->file) || idx_row_deletes(&ours))
        return 0;
    if (!find_live(p->round->theirs, key, &p->theirs) || p->theirs.size != ours.size)
        return 0;
    return file_repair_check(&p->file, &ours, fetch_replacement, p);
}

/* If this cannot restore the .dat exactly, `was_changed` stays set.  Only a failure of the source is an error. */
static int repair_in_place(struct round *r)
{
    struct update *u = r->update;
    const struct backup_volume *old = u->follow->volume;
    struct repair p = {.round = r,
                       .file = {.fd = u->fd[ARRIVAL_DAT],
                                .version = u->source.version,
                                .bytes = old->bytes[ARRIVAL_DAT],
                                .stored_crc = (uint32_t)old->crc[ARRIVAL_DAT],
                                .crc = (uint32_t)u->next.crc[ARRIVAL_DAT]}};

    if (u->next.crc[ARRIVAL_IDX] != old->crc[ARRIVAL_IDX])
        return 0;
    int rc = needle_map_each(r->ours, true, check_record, &p);
    bool writes = rc == 0 && file_repair_is_complete(&p.file);

    if (writes)
        rc = file_repair_apply(&p.file);
    file_repair_release(&p.file);
    if (!writes)
        return u->follow->why[0] != '\0' ? rc : 0;
    if (rc != 0) /* some of it may have been written */
        return backup_file_salvaged_crc(p.file.fd, p.file.bytes, &u->next.crc[ARRIVAL_DAT]);
    u->next.crc[ARRIVAL_DAT] = old->crc[ARRIVAL_DAT];
    u->follow->was_changed = false;
    u->follow->was_repaired = true;
    return 0;
}

/* ---- rounds ---- */

/* A record that was unreadable in the last round is corrupt, unless this round has a later entry for its key. */
static int judge_unreadable(struct round *r)
{
    struct update *u = r->update;
    struct needle_value value;
    uint64_t corrupt = 0;

    for (size_t i = 0; i < u->unreadable.count; i++)
        corrupt += needle_map_get(r->theirs, u->unreadable.v[i].key, &value) != 0;
    u->unreadable.count = 0;
    u->next.corrupt += corrupt;
    return corrupt == 0 || u->follow->skips_corrupt ? 0 : failed(u, DFS_ECORRUPT, "a file is corrupt there");
}

static int guess_width(struct round *r)
{
    struct update *u = r->update;
    unsigned width = idx_guess_width(bytes_of(r->rows.p, r->rows.n), u->source.version, u->source.bytes[ARRIVAL_DAT]);

    if (width != 0)
        u->next.history.source_width = u->source.width = width;
    return r->rows.n % idx_row_bytes(u->source.width) == 0 ? 0 : failed(u, DFS_ECORRUPT, "its index is damaged");
}

static int run_round(struct update *u, uint64_t from, bool is_whole)
{
    struct volume_history *h = &u->next.history;
    struct round r = {.update = u, .is_whole = is_whole, .seed_fd = -1};
    bool has_grown = is_whole || memcmp(h->source_bytes, u->source.bytes, sizeof h->source_bytes) != 0;
    int rc = has_grown && !u->source.is_legacy ? fetch_tail_crc(u, u->source.bytes, &h->source_tail_crc) : 0;

    memcpy(h->source_bytes, u->source.bytes, sizeof h->source_bytes);
    if (rc == 0)
        rc = fetch_to_buffer(u, backup_suffixes[ARRIVAL_IDX], from, u->source.bytes[ARRIVAL_IDX], &r.rows);
    if (rc == 0 && is_whole && u->source.is_legacy)
        rc = guess_width(&r);
    if (rc == 0)
        rc = load_entries(&r);
    if (rc == 0)
        rc = judge_unreadable(&r);
    if (rc == 0 && is_whole && u->follow->was_changed && !u->source.is_legacy)
        rc = repair_in_place(&r);
    if (rc == 0 && is_whole) /* what cannot be read there is fetched */
        (void)seed_dirs_find(u->follow->seeds, &u->next, &r.seed_fd, &r.seeded);
    if (rc == 0 && is_whole && !u->source.is_legacy && (h->live_bytes > 0 || r.seeded != NULL))
        rc = fetch_to_buffer(u, RAW_FINGERPRINTS_SUFFIX, 0, r.rows.n / idx_row_bytes(u->source.width) * RAW_FINGERPRINT_BYTES,
                             &r.fingerprints);
    if (rc == 0)
        rc = obtain_all(&r);
    if (rc == 0)
        rc = needle_map_each(r.ours, false, delete_if_gone, &r);
    needle_map_free(r.theirs);
    needle_map_free(r.ours);
    needle_map_free(r.seeded);
    disk_close(&r.seed_fd);
    free(r.rows.p);
    free(r.fingerprints.p);
    free(r.wanted.v);
    return rc != 0 ? rc : write_pending(u);
}

static int run_rounds(struct update *u)
{
    const struct follow *f = u->follow;
    struct volume_history *h = &u->next.history;
    bool is_whole = f->compares || f->verifies || !has_only_grown(u);

    u->follow->why[0] = '\0';
    u->next.corrupt = is_whole ? 0 : u->next.corrupt;
    h->source_revision = u->source.revision;
    if (u->source.width == 0) /* until a whole round has seen the index */
        u->source.width = h->source_width == 5 ? 5 : 4;
    h->source_width = u->source.width;
    int rc = run_round(u, is_whole ? 0 : h->source_bytes[ARRIVAL_IDX], is_whole);
    for (unsigned i = 1; rc == 0 && u->unreadable.count > 0; i++) {
        uint8_t version = u->source.version;

        rc = i < ROUNDS_MAX ? ask_status(u) : failed(u, DFS_EBUSY, "its files are deleted faster than they can be fetched");
        if (rc == 0 && (u->source.revision != h->source_revision || u->source.width != h->source_width ||
                        u->source.version != version || u->source.bytes[ARRIVAL_IDX] < h->source_bytes[ARRIVAL_IDX]))
            rc = failed(u, DFS_ESTALE, "it was vacuumed meanwhile");
        if (rc == 0)
            rc = run_round(u, h->source_bytes[ARRIVAL_IDX], false);
    }
    return rc;
}

/* ---- opening and committing ---- */

static const char *path_of(const struct update *u, enum arrival_file file, char out[PATH_MAX])
{
    return backup_dir_path(u->follow->backup_dir, &u->next, (u->is_new ? backup_next_suffixes : backup_suffixes)[file], out);
}

static int fetch_superblock(struct update *u, struct superblock *sb)
{
    struct buffer *dat = &u->pending[ARRIVAL_DAT];
    int rc = fetch_to_buffer(u, backup_suffixes[ARRIVAL_DAT], 0, SUPERBLOCK_BYTES, dat);

    if (rc == 0 && superblock_decode(bytes_of(dat->p, dat->n), sb) != 0)
        rc = failed(u, DFS_ECORRUPT, "its superblock is damaged");
    if (rc != 0)
        return rc;
    u->next.history = (struct volume_history){.file_id = point_volume_new_file_id(), .clean_revision = u->source.revision};
    u->next.crc[ARRIVAL_DAT] = u->next.crc[ARRIVAL_IDX] = 0;
    u->next.has_crc = 1;
    u->next.verified_s = clock_wall_s(); /* commit() reads all of it back */
    u->next.offset_width = POINT_OFFSET_WIDTH;
    u->next.revision = sb->compact_revision;
    return fetch_to_buffer(u, backup_suffixes[ARRIVAL_DAT], SUPERBLOCK_BYTES, superblock_end(sb), dat);
}

/* A changed .dat may have wrong names or types, so none of its records counts unless repair_in_place() succeeds. */
static int verify_files(struct update *u)
{
    int rc = 0;

    u->follow->was_changed = false;
    u->next.verified_s = clock_wall_s();
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++) {
        uint64_t old_crc = u->next.crc[i], bytes = 0;

        if ((rc = disk_size(u->fd[i], &bytes)) == 0 && bytes < u->next.bytes[i])
            rc = disk_truncate(u->fd[i], u->next.bytes[i]);
        if (rc == 0)
            rc = backup_file_salvaged_crc(u->fd[i], u->next.bytes[i], &u->next.crc[i]);
        u->follow->was_changed |= rc == 0 && u->next.has_crc != 0 && u->next.crc[i] != old_crc;
    }
    u->next.has_crc = 1;
    if (u->follow->was_changed) /* this run may fail, and a full disk must not prevent the repair */
        (void)backup_dir_mark(u->follow->backup_dir, &u->next);
    return rc;
}

static int open_files(struct update *u)
{
    char path[PATH_MAX];
    struct superblock sb;
    int rc = 0;

    for (enum arrival_file i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++)
        rc = disk_open(path_of(u, i, path), u->is_new ? O_RDWR | O_CREAT | O_TRUNC : O_RDWR, &u->fd[i]);
    if (rc == 0)
        rc = u->is_new ? fetch_superblock(u, &sb) : superblock_read(u->fd[ARRIVAL_DAT], &sb);
    if (rc == 0 && u->source.is_legacy)
        u->source.version = sb.version;
    if (rc == 0 && sb.version != u->source.version)
        rc = failed(u, DFS_EVERSION, "the replica has another format version than the backup");
    return rc == 0 && u->follow->verifies && !u->is_new ? verify_files(u) : rc;
}

static bool is_same_vif(const struct volume_vif *a, const struct volume_vif *b)
{
    return a->version == b->version && a->offset_width == b->offset_width && strcmp(a->replication, b->replication) == 0 &&
           a->expire_at_s == b->expire_at_s && a->read_only == b->read_only && a->read_only_can_delete == b->read_only_can_delete &&
           a->integrity == b->integrity && memcmp(&a->superblock, &b->superblock, sizeof a->superblock) == 0;
}

/* All points share the latest .vif. */
static int update_vif(struct update *u)
{
    char path[PATH_MAX];
    struct buffer text = {0};
    struct volume_vif theirs, ours;
    int rc = fetch_to_buffer(u, backup_suffixes[ARRIVAL_VIF], 0, VOLUME_VIF_BYTES_MAX, &text);

    if (rc != 0 || text.n == 0 || volume_vif_parse(bytes_of(text.p, text.n), &theirs) != 0)
        volume_vif_init(&theirs);
    free(text.p);
    theirs.integrity = volume_vif_is_verified(&theirs) ? JSON_INTACT : JSON_UNVERIFIED; /* as it is written */
    theirs.version = u->source.version;
    theirs.offset_width = POINT_OFFSET_WIDTH;
    if (rc != 0 || (volume_vif_read(path_of(u, ARRIVAL_VIF, path), &ours) == 0 && is_same_vif(&ours, &theirs)))
        return rc;
    return volume_vif_write(path, &theirs);
}

static bool never(void *)
{
    return false;
}

/* Reads the new records back from the disk. */
static int flush_and_verify(struct update *u)
{
    const struct backup_volume *old = u->follow->volume;
    struct index_check check = {.dat_fd = u->fd[ARRIVAL_DAT],
                                .idx_fd = u->fd[ARRIVAL_IDX],
                                .version = u->source.version,
                                .width = POINT_OFFSET_WIDTH,
                                .dat_bytes = u->next.bytes[ARRIVAL_DAT],
                                .idx_from = old->bytes[ARRIVAL_IDX],
                                .idx_bytes = u->next.bytes[ARRIVAL_IDX],
                                .cancelled = never};
    int rc = 0;

    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++) {
        rc = disk_sync(u->fd[i]);
        disk_drop_cache(u->fd[i], old->bytes[i], u->next.bytes[i] - old->bytes[i]);
    }
    return rc != 0 ? rc : index_check_run(&check);
}

static int commit(struct update *u)
{
    const struct backup_volume *old = u->follow->volume;
    bool has_grown = u->next.bytes[ARRIVAL_DAT] != old->bytes[ARRIVAL_DAT];
    int rc = update_vif(u);

    if (rc == 0 && has_grown)
        rc = flush_and_verify(u);
    if (rc != 0 || (!has_grown && !u->follow->verifies && u->next.corrupt == old->corrupt &&
                    strcmp(u->next.server, old->server) == 0 && memcmp(&u->next.history, &old->history, sizeof old->history) == 0))
        return rc;
    return (u->is_new ? backup_dir_commit : backup_dir_commit_appended)(u->follow->backup_dir, &u->next);
}

int follow_replica(struct follow *f, const struct addr *server, uint64_t etag)
{
    struct update u = {
        .follow = f, .server = server, .next = *f->volume, .is_new = f->volume->bytes[ARRIVAL_DAT] == 0, .fd = {-1, -1}};

    f->why[0] = '\0';
    addr_format(server, u.next.server);
    int rc = ask_status(&u);
    if (rc == 0)
        rc = open_files(&u);
    if (rc == 0)
        rc = run_rounds(&u);
    u.next.history.etag = etag;
    if (f->was_changed)
        u.next.changed_s = clock_wall_s();
    if (rc == 0)
        rc = commit(&u);
    if (rc == 0 && f->verifies)
        rc = backup_dir_unmark(f->backup_dir, f->volume);
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX; i++) {
        disk_close(&u.fd[i]);
        free(u.pending[i].p);
    }
    free(u.unreadable.v);
    int settled = backup_dir_recover(f->backup_dir, f->volume);
    return rc != 0 ? rc : settled;
}
