/* A blocking client for SeaweedFS's volume server calls, with one function per call. */
#include "volume/legacy/legacy_replica.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/fid.h"
#include "net/wire_phrases.h"
#include "volume/base/volume_service.h"

#define SILENCE_MS 15000u

static int failed(struct legacy_replica *f, int rc, const char *why)
{
    if (rc != 0)
        snprintf(f->why, sizeof f->why, "%s", why);
    return rc;
}

/* Returns the response, which done() frees, or NULL with the error in *rc. */
static void *ask(struct legacy_replica *f, const char *path, const ProtobufCMessage *q, const ProtobufCMessageDescriptor *type,
                 int *rc)
{
    struct grpc_sync_call a = {.to = f->at,
                               .path = path,
                               .request = q,
                               .response_type = type,
                               .silence_ms = SILENCE_MS,
                               .message_max = RECORD_MESSAGE_MAX};
    ProtobufCMessage *response = NULL;
    *rc = failed(f, grpc_caller_call(f->caller, &a, &response), a.why);
    return response;
}

static int done(void *response, int rc)
{
    protobuf_c_message_free_unpacked(response, NULL);
    return rc;
}

int legacy_replica_status(struct legacy_replica *f, struct legacy_status *out)
{
    VolumeServerPb__ReadVolumeFileStatusRequest q = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_REQUEST__INIT;
    int rc;
    q.volume_id = f->volume_id;
    VolumeServerPb__ReadVolumeFileStatusResponse *m =
        ask(f, SERVICE "ReadVolumeFileStatus", &q.base, RESPONSE(read_volume_file_status), &rc);
    if (m == NULL)
        return rc;
    *out = (struct legacy_status){
        .idx_bytes = m->idx_file_size,
        .dat_bytes = m->dat_file_size,
        .forgot_ns = m->forgot_ns,
        .revision = m->compaction_revision,
        .version = m->version,
        .offset_width = m->volume_info != NULL ? m->volume_info->bytes_offset : 0,
    };
    return done(m, 0);
}

/* ---- the index ---- */

struct download {
    char *p;
    size_t n, cap;
};

static int take_piece(void *arg, const ProtobufCMessage *message)
{
    struct bytes piece = bytes_in(((const VolumeServerPb__CopyFileResponse *)message)->file_content);
    struct download *d = arg;
    if (piece.n > d->cap - d->n)
        return DFS_EPROTO;
    if (piece.n > 0)
        memcpy(d->p + d->n, piece.p, piece.n);
    d->n += piece.n;
    return 0;
}

static int fetch_index(struct legacy_replica *f, struct download *d)
{
    VolumeServerPb__CopyFileRequest q = VOLUME_SERVER_PB__COPY_FILE_REQUEST__INIT;
    struct grpc_sync_call a = {.to = f->at, .path = SERVICE "CopyFile", .request = &q.base, .response_type = RESPONSE(copy_file)};
    char suffix[] = ".idx";
    q.volume_id = f->volume_id;
    q.ext = suffix;
    q.compaction_revision = f->status.revision;
    q.stop_offset = d->cap;
    return failed(f, grpc_caller_each(f->caller, &a, take_piece, d), a.why);
}

static int by_key(const void *a, const void *b)
{
    const struct legacy_row *x = a, *y = b;
    return (x->key > y->key) - (x->key < y->key);
}

/* Until fold_rows() has run, `count` is the entry's position in the file. */
static int by_key_and_pos(const void *a, const void *b)
{
    const struct legacy_row *x = a, *y = b;
    return x->key != y->key ? by_key(a, b) : (x->count > y->count) - (x->count < y->count);
}

static void fold_rows(struct legacy_replica *f, size_t n)
{
    qsort(f->rows, n, sizeof *f->rows, by_key_and_pos);
    for (size_t i = 0, first = 0; i < n; i++)
        if (i + 1 == n || f->rows[i + 1].key != f->rows[i].key) {
            f->rows[i].count = (uint32_t)(i + 1 - first);
            f->rows[f->row_count++] = f->rows[i];
            first = i + 1;
        }
}

static int take_index(struct legacy_replica *f, struct bytes idx)
{
    unsigned width = f->status.offset_width;
    if (width != 4 && width != 5)
        width = idx.n == 0 ? 4 : idx_guess_width(idx, (uint8_t)f->status.version, f->status.dat_bytes);
    if (width == 0 || idx.n != f->status.idx_bytes || idx.n % idx_row_bytes(width) != 0)
        return failed(f, DFS_ECORRUPT, "its index is truncated or invalid");
    size_t n = idx.n / idx_row_bytes(width);
    f->rows = calloc(n + 1, sizeof *f->rows);
    if (f->rows == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < n; i++) {
        struct idx_row row;
        idx_row_decode(width, (const uint8_t *)idx.p + i * idx_row_bytes(width), &row);
        int32_t size = idx_row_deletes(&row) ? -1 : (int32_t)row.size;
        f->rows[i] = (struct legacy_row){row.key, needle_offset_bytes(row.offset), size, i};
    }
    fold_rows(f, n);
    return 0;
}

int legacy_replica_load(struct legacy_replica *f)
{
    legacy_replica_release(f);
    int rc = legacy_replica_status(f, &f->status);
    if (rc != 0)
        return rc;
    if (f->status.version < NEEDLE_V1 || f->status.version > NEEDLE_V3)
        return failed(f, DFS_EUNSUPPORTED, "it reports an unknown volume version");
    if (f->status.idx_bytes / IDX_ROW_BYTES_4 > LEGACY_ROWS_MAX)
        return failed(f, DFS_ETOOBIG, "its index is too large");
    struct download d = {.p = malloc(f->status.idx_bytes + 1), .cap = f->status.idx_bytes};
    rc = d.p != NULL ? fetch_index(f, &d) : DFS_ENOMEM;
    if (rc == 0)
        rc = take_index(f, bytes_of(d.p, d.n));
    free(d.p);
    return rc;
}

void legacy_replica_release(struct legacy_replica *f)
{
    free(f->rows);
    f->rows = NULL;
    f->row_count = 0;
}

const struct legacy_row *legacy_replica_find(const struct legacy_replica *f, uint64_t key)
{
    return f->row_count == 0 ? NULL : bsearch(&(struct legacy_row){.key = key}, f->rows, f->row_count, sizeof *f->rows, by_key);
}

/* ---- needles ---- */

int legacy_replica_meta(struct legacy_replica *f, const struct legacy_row *row, struct legacy_meta *out)
{
    VolumeServerPb__ReadNeedleMetaRequest q = VOLUME_SERVER_PB__READ_NEEDLE_META_REQUEST__INIT;
    int rc;
    q.volume_id = f->volume_id;
    q.needle_id = row->key;
    q.offset = (int64_t)row->pos;
    q.size = row->size;
    VolumeServerPb__ReadNeedleMetaResponse *m = ask(f, SERVICE "ReadNeedleMeta", &q.base, RESPONSE(read_needle_meta), &rc);
    if (m != NULL)
        *out = (struct legacy_meta){m->append_at_ns, m->last_modified, m->cookie, m->crc, m->ttl[0] != '\0'};
    return done(m, rc);
}

int legacy_replica_live(struct legacy_replica *f, uint64_t key, struct legacy_meta *out)
{
    VolumeServerPb__VolumeNeedleStatusRequest q = VOLUME_SERVER_PB__VOLUME_NEEDLE_STATUS_REQUEST__INIT;
    int rc;
    q.volume_id = f->volume_id;
    q.needle_id = key;
    VolumeServerPb__VolumeNeedleStatusResponse *m =
        ask(f, SERVICE "VolumeNeedleStatus", &q.base, RESPONSE(volume_needle_status), &rc);
    if (m != NULL)
        *out = (struct legacy_meta){0, m->last_modified, m->cookie, m->crc, m->ttl[0] != '\0'};
    else if (strstr(f->why, WIRE_NOT_FOUND) != NULL || strstr(f->why, WIRE_WEED_DELETED) != NULL)
        rc = DFS_ENOTFOUND; /* SeaweedFS reports this only in the error text */
    return done(m, rc);
}

int legacy_replica_read(struct legacy_replica *f, const struct legacy_row *row, int (*use)(void *arg, struct bytes record),
                        void *arg)
{
    VolumeServerPb__ReadNeedleBlobRequest q = VOLUME_SERVER_PB__READ_NEEDLE_BLOB_REQUEST__INIT;
    uint8_t version = (uint8_t)f->status.version;
    struct bytes data;
    struct needle n;
    int rc;
    q.volume_id = f->volume_id;
    q.offset = (int64_t)row->pos;
    q.size = row->size;
    if ((uint32_t)row->size > RECORD_BODY_MAX)
        return failed(f, DFS_ETOOBIG, "the needle is too large for one message");
    VolumeServerPb__ReadNeedleBlobResponse *m = ask(f, SERVICE "ReadNeedleBlob", &q.base, RESPONSE(read_needle_blob), &rc);
    if (m == NULL)
        return rc;
    struct bytes record = bytes_in(m->needle_blob);
    bool intact = needle_decode(version, record, &n, &data) == 0 && needle_verify(&n, data) == 0 && n.key == row->key &&
                  n.body_bytes == (uint32_t)row->size && record.n == needle_record_bytes(version, n.body_bytes);
    return done(m, intact ? use(arg, record) : failed(f, DFS_ECORRUPT, "the record is corrupt"));
}

int legacy_replica_write(struct legacy_replica *f, struct bytes record)
{
    VolumeServerPb__WriteNeedleBlobRequest q = VOLUME_SERVER_PB__WRITE_NEEDLE_BLOB_REQUEST__INIT;
    struct needle_header h;
    int rc;
    needle_header_decode((const uint8_t *)record.p, &h);
    q.volume_id = f->volume_id;
    q.needle_id = h.key;
    q.size = (int32_t)h.size;
    q.needle_blob = binary_of(record);
    q.keeps_time = true;
    void *m = ask(f, SERVICE "WriteNeedleBlob", &q.base, RESPONSE(write_needle_blob), &rc);
    return done(m, rc);
}

int legacy_replica_delete(struct legacy_replica *f, uint64_t key, uint32_t cookie)
{
    VolumeServerPb__BatchDeleteRequest q = VOLUME_SERVER_PB__BATCH_DELETE_REQUEST__INIT;
    char fid[FID_TEXT_MAX], *fids[] = {fid};
    int rc;
    fid_format(&(struct fid){f->volume_id, cookie, key}, fid);
    q.file_ids = fids;
    q.n_file_ids = 1;
    q.skip_cookie_check = true; /* else SeaweedFS rejects a manifest */
    VolumeServerPb__BatchDeleteResponse *m = ask(f, SERVICE "BatchDelete", &q.base, RESPONSE(batch_delete), &rc);
    if (m != NULL && (m->n_results != 1 || m->results[0]->status != 202))
        rc = failed(f, DFS_EDENIED, m->n_results == 1 ? m->results[0]->error : "no result");
    return done(m, rc);
}

int legacy_replica_clock(struct legacy_replica *f, uint64_t *now_ns)
{
    VolumeServerPb__PingRequest q = VOLUME_SERVER_PB__PING_REQUEST__INIT;
    int rc;
    VolumeServerPb__PingResponse *m = ask(f, SERVICE "Ping", &q.base, RESPONSE(ping), &rc);
    if (m != NULL)
        *now_ns = (uint64_t)m->start_time_ns;
    return done(m, rc);
}
