/* Sends and receives the records appended since a given time, for `weed backup` and for the end of a move.
 *
 * Both senders follow the index, so bytes that no index entry points to are not sent. */
#include <stdlib.h>

#include "needle/err.h"
#include "net/grpc/grpc_caller.h"
#include "volume/base/budget.h"
#include "volume/engine/store_space.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/sets/sets.h"

#define TAIL_PIECE_BYTES (2u << 20)
#define TAIL_EVERY_MS 1000u

/* ---- sending ---- */

struct sender {
    struct rpc *call;
    struct raw_volume *volume;
    uint64_t since_ns;

    uint64_t run_pos, run_end; /* incremental copy: consecutive records that are not sent yet */

    bool begun; /* tail: `row` is the next to send, as long as the volume has that revision */
    uint16_t revision;
    uint64_t row;
    uint32_t idle_rounds;
};

static int read_paced(struct sender *s, uint64_t pos, uint64_t n, struct bytes *out)
{
    int rc = budget_spend(deps_of(s->call)->budget, s->volume->info.location_index, BUDGET_REPAIR, n);
    return rc != 0 ? rc : raw_read(s->volume, pos, n, out);
}

static uint64_t record_bytes(const struct sender *s, const struct idx_row *row)
{
    return needle_record_bytes(s->volume->info.version, idx_row_deletes(row) ? 0 : row->size);
}

/* Some writers record a delete only in the index. Returns a tombstone for such an entry, and nothing for any other. */
static struct bytes missing_tombstone(struct sender *s, const struct idx_row *row, uint8_t out[NEEDLE_TOMBSTONE_MAX])
{
    struct needle_header h = {.cookie = NEEDLE_COOKIE_BATCH_DELETE, .key = row->key};
    uint64_t pos = needle_offset_bytes(row->offset);
    struct needle n;
    if (!idx_row_deletes(row) || (pos != 0 && raw_read_meta(s->volume, pos, &n) == 0 && n.key == row->key && n.body_bytes == 0))
        return BYTES_NONE;
    return bytes_of(out, needle_encode_tombstone(s->volume->info.version, &h, 0, s->volume->info.last_append_ns, out));
}

static int send_content(struct sender *s, struct bytes content)
{
    VolumeServerPb__VolumeIncrementalCopyResponse m = VOLUME_SERVER_PB__VOLUME_INCREMENTAL_COPY_RESPONSE__INIT;
    m.file_content = binary_of(content);
    return rpc_send(s->call, &m.base);
}

static int send_run(struct sender *s)
{
    struct bytes piece = BYTES_NONE;
    int rc = 0;
    for (; rc == 0 && s->run_pos < s->run_end; s->run_pos += piece.n) {
        rc = read_paced(s, s->run_pos, min_u64(s->run_end - s->run_pos, RAW_PIECE_BYTES), &piece);
        if (rc == 0)
            rc = send_content(s, piece);
    }
    return rc;
}

static int add_to_run(void *arg, const struct idx_row *row)
{
    struct sender *s = arg;
    uint8_t room[NEEDLE_TOMBSTONE_MAX];
    struct bytes made = missing_tombstone(s, row, room);
    uint64_t pos = needle_offset_bytes(row->offset);
    if (made.n > 0 || pos != s->run_end || s->run_end - s->run_pos >= RAW_PIECE_BYTES) {
        int rc = send_run(s);
        if (rc != 0 || made.n > 0)
            return rc != 0 ? rc : send_content(s, made);
        s->run_pos = pos;
    }
    s->run_end = pos + record_bytes(s, row);
    return 0;
}

static int send_increment(struct rpc *c, struct raw_volume *r, void *)
{
    const VolumeServerPb__VolumeIncrementalCopyRequest *q = c->request;
    struct sender s = {.call = c, .volume = r};
    int rc = raw_entry_since(r, q->since_ns, &s.row);
    if (rc == 0)
        rc = raw_each_entry(r, s.row, add_to_run, &s);
    return rc != 0 ? rc : send_run(&s);
}

static int incremental_copy(struct rpc *c)
{
    const VolumeServerPb__VolumeIncrementalCopyRequest *q = c->request;
    return access_read(c, q->volume_id, send_increment, NULL);
}

static int send_chunk(struct sender *s, struct bytes header, struct bytes body, bool last)
{
    VolumeServerPb__VolumeTailSenderResponse m = VOLUME_SERVER_PB__VOLUME_TAIL_SENDER_RESPONSE__INIT;
    m.needle_header = binary_of(header);
    m.needle_body = binary_of(body);
    m.is_last_chunk = last;
    m.version = s->volume->info.version;
    return rpc_send(s->call, &m.base);
}

/* A dead record of a gateway's data may have a hole, so the receiver could not verify it. A later entry replaces it anyway. */
static bool may_be_punched(struct sender *s, const struct idx_row *row)
{
    struct idx_row live;
    if (!collection_may_have_holes(s->volume->info.role) || idx_row_deletes(row))
        return false;
    int rc = raw_find(s->volume, row->key, &live);
    return rc == DFS_ENOTFOUND || (rc == 0 && live.offset.units8 != row->offset.units8);
}

static int send_record(void *arg, const struct idx_row *row)
{
    struct sender *s = arg;
    uint8_t room[NEEDLE_TOMBSTONE_MAX];
    struct bytes piece = missing_tombstone(s, row, room), header = bytes_of(room, NEEDLE_HEADER_BYTES);
    uint64_t pos = needle_offset_bytes(row->offset), end = pos + record_bytes(s, row);
    struct needle n;
    if (piece.n > 0)
        return send_chunk(s, header, bytes_of(room + header.n, piece.n - header.n), true);
    if (may_be_punched(s, row))
        return 0;
    int rc = raw_read_meta(s->volume, pos, &n);
    if (rc != 0)
        return rc;
    needle_header_encode(&(struct needle_header){n.cookie, n.key, n.body_bytes}, room);
    for (pos += header.n; rc == 0 && pos < end; pos += piece.n) {
        rc = read_paced(s, pos, min_u64(end - pos, TAIL_PIECE_BYTES), &piece);
        if (rc == 0)
            rc = send_chunk(s, header, piece, pos + piece.n == end);
    }
    return rc;
}

static int send_round(struct rpc *c, struct raw_volume *r, void *arg)
{
    struct sender *s = arg;
    s->volume = r;
    if (s->begun && (s->revision != r->info.compact_revision || s->row > r->entry_count)) /* deletes may have gone unseen */
        return rpc_fail(c, DFS_ESTALE, "volume %u is compacted", r->info.id);
    int rc = s->begun ? 0 : raw_entry_since(r, s->since_ns, &s->row);
    if (rc == 0)
        rc = s->row < r->entry_count ? raw_each_entry(r, s->row, send_record, s) : send_chunk(s, BYTES_NONE, BYTES_NONE, true);
    s->idle_rounds = s->row < r->entry_count ? 0 : s->idle_rounds + 1;
    s->begun = true;
    s->revision = r->info.compact_revision;
    s->row = r->entry_count;
    return rc;
}

static int tail_sender(struct rpc *c)
{
    const VolumeServerPb__VolumeTailSenderRequest *q = c->request;
    struct sender s = {.call = c, .since_ns = q->since_ns};
    int rc = access_read(c, q->volume_id, send_round, &s);
    while (rc == 0 && (q->idle_timeout_seconds == 0 || s.idle_rounds < q->idle_timeout_seconds)) {
        rc = rpc_sleep(c, TAIL_EVERY_MS);
        if (rc == 0)
            rc = access_read(c, q->volume_id, send_round, &s);
    }
    return rc;
}

/* ---- receiving ---- */

struct receiver {
    struct rpc *call;
    uint32_t volume_id;
    uint8_t version;
    char *record; /* NULL between records */
    size_t n, record_bytes;
};

static int begin_record(struct receiver *t, struct bytes header)
{
    struct needle_header h;
    if (header.n != NEEDLE_HEADER_BYTES)
        return DFS_EPROTO;
    needle_header_decode((const uint8_t *)header.p, &h);
    if (h.size > NEEDLE_BODY_MAX || h.size > deps_of(t->call)->node->o.file_limit_bytes + NEEDLE_TRAILER_MAX)
        return DFS_ETOOBIG;
    t->record_bytes = needle_record_bytes(t->version, h.size);
    t->record = malloc(t->record_bytes);
    if (t->record == NULL)
        return DFS_ENOMEM;
    memcpy(t->record, header.p, header.n);
    t->n = header.n;
    return 0;
}

/* The record keeps its timestamp, so that it does not replace what a client has written here since. */
static int store_record(struct rpc *c, struct raw_volume *r, void *arg)
{
    struct receiver *t = arg;
    struct needle n, old = {0};
    struct idx_row row;
    struct bytes data;
    if (t->n != t->record_bytes || needle_decode(t->version, bytes_of(t->record, t->n), &n, &data) != 0)
        return DFS_ECORRUPT;
    if (n.key == 0)
        return 0;
    struct replica_version v = {.key = n.key, .record = bytes_of(t->record, t->n), .time_ns = n.append_at_ns};
    bool live = n.body_bytes == 0 && raw_find(r, n.key, &row) == 0 && raw_read_meta(r, needle_offset_bytes(row.offset), &old) == 0;
    if (needle_looks_deleted(&n, live, old.cookie, live && old.body_bytes == 0))
        v.record = BYTES_NONE;
    int rc = access_write(c, t->volume_id, &v, t->version != NEEDLE_V3);
    return rc == DFS_EEXIST ? 0 : rc;
}

static int take_chunk(void *arg, const ProtobufCMessage *message)
{
    const VolumeServerPb__VolumeTailSenderResponse *m = (const void *)message;
    struct receiver *t = arg;
    struct bytes body = bytes_in(m->needle_body);
    if (rpc_gone(t->call))
        return DFS_ECANCELLED;
    if (t->record == NULL && m->needle_header.len == 0)
        return 0; /* a keep-alive message */
    if (m->version != 0 && m->version != t->version)
        return DFS_EVERSION;
    int rc = t->record == NULL ? begin_record(t, bytes_in(m->needle_header)) : 0;
    if (rc != 0 || body.n == 0 || body.n > t->record_bytes - t->n)
        return rc != 0 ? rc : DFS_EPROTO;
    memcpy(t->record + t->n, body.p, body.n);
    t->n += body.n;
    if (!m->is_last_chunk)
        return 0;
    rc = access_read(t->call, t->volume_id, store_record, t);
    free(t->record);
    t->record = NULL;
    return rc;
}

static int follow(struct rpc *c, const struct addr *source, uint8_t version)
{
    const VolumeServerPb__VolumeTailReceiverRequest *q = c->request;
    VolumeServerPb__VolumeTailSenderRequest tail = VOLUME_SERVER_PB__VOLUME_TAIL_SENDER_REQUEST__INIT;
    struct grpc_sync_call ask = {
        .to = source, .path = SERVICE "VolumeTailSender", .request = &tail.base, .response_type = RESPONSE(volume_tail_sender)};
    struct receiver t = {.call = c, .volume_id = q->volume_id, .version = version};
    tail.volume_id = q->volume_id;
    tail.since_ns = q->since_ns;
    tail.idle_timeout_seconds = q->idle_timeout_seconds;
    int rc = grpc_caller_each(deps_of(c)->caller, &ask, take_chunk, &t);
    if (rc == 0 && t.record != NULL)
        rc = rpc_fail(c, DFS_EPROTO, "the tail of volume %u ends inside a record", q->volume_id);
    else if (rc != 0 && c->error[0] == '\0')
        rpc_fail(c, rc, "cannot tail volume %u on %.100s: %s", q->volume_id, q->source_volume_server, ask.why);
    free(t.record);
    return rc;
}

static int tail_receiver(struct rpc *c)
{
    const VolumeServerPb__VolumeTailReceiverRequest *q = c->request;
    struct volume_info info;
    struct addr source;
    struct set_view set;
    uint32_t generation;
    if (!store_volume_info(deps_of(c)->store, q->volume_id, &info))
        return rpc_fail(c, DFS_ENOVOLUME, "receiver not found volume id %u", q->volume_id);
    int rc = access_source(c, q->volume_id, q->source_volume_server, &source);
    if (rc == 0)
        rc = access_whole(c, q->volume_id, &generation);
    sets_view(deps_of(c)->sets, q->volume_id, &set);
    if (rc == 0 && access_is_unmanaged(&set)) /* an in-sync managed member already has everything that the source has */
        rc = follow(c, &source, info.version);
    return rc != 0 ? rc : rpc_send(c, NULL);
}

const struct rpc_method tail_calls[] = {
    {SERVICE "VolumeIncrementalCopy", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(volume_incremental_copy), incremental_copy, 0},
    {SERVICE "VolumeTailSender", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(volume_tail_sender), tail_sender, 0},
    {SERVICE "VolumeTailReceiver", PERM_LEGACY, RPC_CHANGES, RPC_ON_THREAD, REQUEST(volume_tail_receiver), tail_receiver, 0},
    {0},
};
