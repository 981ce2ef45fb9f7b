/* Reads ranges of SeaweedFS's shards with VolumeEcShardRead, and reconstructs them from other shards. */
#include "volume/legacy_shards/fetch.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/grpc/grpc_caller.h"
#include "volume/base/volume_service.h"
#include "volume/legacy_shards/holders.h"

#define PIECE_BYTES     (1u << 20)
#define PIECES_AT_ONCE  8u
#define SILENCE_MS      2000u
#define LAST_SILENCE_MS 20000u /* of a holder without which the read fails */

/* The read of one extent. */
struct piece {
    struct legacy_extent extent;
    uint8_t *out;
    int rc;
    struct legacy_peer *peer; /* NULL: the shard is local */
    VolumeServerPb__VolumeEcShardReadRequest request;
    struct grpc_sync_call call;
    struct grpc_stream *stream;
};

/* One attempt at a range.  A patient one also waits for holders that have just failed to respond. */
struct attempt {
    struct legacy_fetch *f;
    bool patient, was_impatient;
};

static struct legacy_peer *choose_peer(struct attempt *a, unsigned shard)
{
    struct legacy_volume *v = a->f->volume;
    struct legacy_peer *best = NULL;

    pthread_mutex_lock(&v->lock);
    for (const struct legacy_holder *h = v->holders.v; h < v->holders.v + v->holders.count; h++)
        if ((h->shards >> shard & 1) != 0 && (best == NULL || legacy_peer_is_avoided(best)))
            best = h->peer;
    pthread_mutex_unlock(&v->lock);
    if (best == NULL || a->patient || !legacy_peer_is_avoided(best))
        return best;
    a->was_impatient = true;
    return NULL;
}

/* Sends the request of a remote piece.  p->rc is 0 if the piece may succeed. */
static void begin_piece(struct attempt *a, struct piece *p, struct legacy_extent extent, uint8_t *out)
{
    const struct legacy_fetch *f = a->f;

    *p = (struct piece){.extent = extent, .out = out, .request = VOLUME_SERVER_PB__VOLUME_EC_SHARD_READ_REQUEST__INIT};
    if ((f->excluded >> extent.shard & 1) == 0 && (f->volume->shards >> extent.shard & 1) != 0)
        return;
    if ((f->excluded >> extent.shard & 1) != 0 || (p->peer = choose_peer(a, extent.shard)) == NULL) {
        p->rc = DFS_EUNAVAILABLE;
        return;
    }
    p->request.volume_id = f->volume->id;
    p->request.shard_id = extent.shard;
    p->request.offset = (int64_t)extent.pos;
    p->request.size = (int64_t)extent.bytes;
    p->request.file_key = f->key;
    p->request.encode_ts_ns = (int64_t)f->volume->vif.shards.encoded_ns;
    p->call = (struct grpc_sync_call){.to = &p->peer->addr,
                                      .path = SERVICE "VolumeEcShardRead",
                                      .request = &p->request.base,
                                      .response_type = RESPONSE(volume_ec_shard_read),
                                      .silence_ms = a->patient ? LAST_SILENCE_MS : SILENCE_MS};
    p->rc = grpc_stream_open(f->table->deps.caller, &p->call, &p->stream);
}

static int receive(struct piece *p, bool *deleted)
{
    for (uint64_t got = 0; got < p->extent.bytes;) {
        const ProtobufCMessage *message;
        int rc = grpc_stream_next(p->stream, &message);

        if (rc != 0 || message == NULL)
            return rc != 0 ? rc : DFS_ESHORT;
        const VolumeServerPb__VolumeEcShardReadResponse *r = (const void *)message;
        if (r->encode_ts_ns != 0 && p->request.encode_ts_ns != 0 && r->encode_ts_ns != p->request.encode_ts_ns)
            return DFS_ESTALE;
        *deleted |= r->is_deleted && p->request.file_key != 0;
        if (r->data.len == 0 || r->data.len > p->extent.bytes - got)
            return DFS_EPROTO;
        memcpy(p->out + got, r->data.data, r->data.len);
        got += r->data.len;
    }
    return 0;
}

static void end_piece(struct attempt *a, struct piece *p, bool *deleted)
{
    if (p->rc == 0 && p->peer == NULL) {
        p->rc = legacy_volume_read_shard(a->f->volume, p->extent, p->out);
    } else if (p->rc == 0 && !a->patient && legacy_peer_is_avoided(p->peer)) { /* another piece has just waited for it */
        p->rc = DFS_ETIMEOUT;
    } else if (p->rc == 0) {
        p->rc = receive(p, deleted);
        legacy_peer_note(p->peer, p->rc);
    }
    grpc_stream_close(p->stream);
    a->was_impatient |= p->rc == DFS_ETIMEOUT;
    if (p->rc == 0)
        a->f->used |= 1u << p->extent.shard;
    else
        a->f->excluded |= 1u << p->extent.shard;
}

/* Waits for all pieces.  DFS_ENOTFOUND if a holder says that the file is deleted; else each piece has its own result. */
static int end_pieces(struct attempt *a, struct piece *pieces, unsigned count)
{
    bool deleted = false;

    for (unsigned i = 0; i < count; i++)
        end_piece(a, &pieces[i], &deleted);
    return deleted ? DFS_ENOTFOUND : 0;
}

/* Asks for as many further shards as are missing to k, local ones first.  Returns how many pieces it has begun. */
static unsigned begin_sources(struct attempt *a, struct legacy_extent extent, uint8_t *const shards[], uint32_t have,
                              struct piece *pieces)
{
    const struct legacy_volume *v = a->f->volume;
    unsigned count = 0, missing = v->layout.code.data - (unsigned)__builtin_popcount(have);

    for (int local = 1; local >= 0; local--) {
        for (extent.shard = 0; extent.shard < erasure_code_shards(v->layout.code) && count < missing; extent.shard++) {
            if (((have | a->f->excluded) >> extent.shard & 1) != 0 || (int)(v->shards >> extent.shard & 1) != local)
                continue;
            begin_piece(a, &pieces[count], extent, shards[extent.shard]);
            count++;
        }
    }
    return count;
}

static int reconstruct(struct attempt *a, const struct piece *lost)
{
    struct erasure_code code = a->f->volume->layout.code;
    size_t bytes = (size_t)lost->extent.bytes;
    uint8_t *shards[ERASURE_SHARDS_MAX] = {0}, *memory = malloc(erasure_code_shards(code) * bytes);
    struct piece *pieces = calloc(code.data, sizeof *pieces);
    struct erasure_coder coder;
    uint32_t have = 0;
    int rc = memory == NULL || pieces == NULL ? DFS_ENOMEM : 0;

    for (unsigned i = 0; rc == 0 && i < erasure_code_shards(code); i++)
        shards[i] = i == lost->extent.shard ? lost->out : memory + i * bytes;
    for (unsigned count; rc == 0 && (count = begin_sources(a, lost->extent, shards, have, pieces)) > 0;) {
        rc = end_pieces(a, pieces, count);
        for (unsigned i = 0; i < count; i++)
            have |= (uint32_t)(pieces[i].rc == 0) << pieces[i].extent.shard;
    }
    if (rc == 0)
        rc = erasure_coder_init(&coder, code, have, 1u << lost->extent.shard);
    if (rc == 0)
        erasure_coder_run(&coder, shards, bytes);
    free(pieces);
    free(memory);
    return rc;
}

static int try_range(struct attempt *a, uint64_t pos, uint64_t bytes, uint8_t *out)
{
    struct piece pieces[PIECES_AT_ONCE];
    int rc = 0;

    for (uint64_t done = 0; done < bytes && rc == 0;) {
        unsigned count = 0;

        for (; count < PIECES_AT_ONCE && done < bytes; count++) {
            struct legacy_extent extent = legacy_layout_find(&a->f->volume->layout, pos + done);

            extent.bytes = min_u64(min_u64(extent.bytes, PIECE_BYTES), bytes - done);
            begin_piece(a, &pieces[count], extent, out + done);
            done += extent.bytes;
        }
        rc = end_pieces(a, pieces, count);
        for (unsigned i = 0; i < count && rc == 0; i++)
            if (pieces[i].rc != 0)
                rc = reconstruct(a, &pieces[i]);
    }
    return rc;
}

int legacy_fetch_range(struct legacy_fetch *f, uint64_t pos, uint64_t bytes, uint8_t *out)
{
    struct attempt a = {.f = f};
    uint32_t excluded = f->excluded;
    int rc = try_range(&a, pos, bytes, out);

    if (rc != DFS_EUNAVAILABLE || !a.was_impatient)
        return rc;
    f->excluded = excluded;
    a.patient = true;
    return try_range(&a, pos, bytes, out);
}

int legacy_record_check(uint8_t version, const struct idx_row *row, struct bytes record, struct needle *n, struct bytes *data)
{
    if (needle_decode(version, record, n, data) != 0 || n->key != row->key || n->body_bytes != row->size)
        return DFS_ECORRUPT;
    return needle_verify(n, *data);
}

static int try_header(struct legacy_fetch *f, const struct idx_row *row)
{
    uint8_t bytes[NEEDLE_HEADER_BYTES] = {0};
    struct needle_header header;
    int rc = legacy_fetch_range(f, needle_offset_bytes(row->offset), sizeof bytes, bytes);

    if (rc != 0)
        return rc;
    needle_header_decode(bytes, &header);
    return header.key == row->key && header.size == row->size ? 0 : DFS_ECORRUPT;
}

/* Without `out`, only its header. */
static int try_record(struct legacy_fetch *f, const struct idx_row *row, uint8_t *out, struct needle *n, struct bytes *data)
{
    if (out == NULL)
        return try_header(f, row);
    uint64_t bytes = needle_record_bytes(f->volume->version, row->size);
    int rc = legacy_fetch_range(f, needle_offset_bytes(row->offset), bytes, out);

    return rc != 0 ? rc : legacy_record_check(f->volume->version, row, bytes_of(out, (size_t)bytes), n, data);
}

int legacy_fetch_record(const struct legacy_fetch *f, const struct idx_row *row, uint8_t *out, struct needle *n, struct bytes *data)
{
    struct legacy_fetch first = *f;
    int rc = try_record(&first, row, out, n, data);

    for (unsigned suspect = 0; rc == DFS_ECORRUPT && suspect < ERASURE_SHARDS_MAX; suspect++) {
        struct legacy_fetch again = first;

        if ((first.used >> suspect & 1) == 0)
            continue;
        again.excluded |= 1u << suspect;
        rc = try_record(&again, row, out, n, data);
        if (rc == DFS_EUNAVAILABLE)
            rc = DFS_ECORRUPT;
    }
    return rc;
}

int legacy_fetch_confirm_row(const struct legacy_fetch *f, const struct idx_row *row)
{
    return legacy_fetch_record(f, row, NULL, NULL, NULL);
}
