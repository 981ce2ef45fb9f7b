/* Serves the calls that read and write raw records of the .dat. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/gzip.h"
#include "net/sys/clock.h"
#include "volume/base/stamps.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/grpc/json_query.h"
#include "volume/sets/sets.h"

static int read_record(struct rpc *c, struct raw_volume *r, uint64_t pos, uint32_t size, struct bytes *record)
{
    int rc = size > RECORD_BODY_MAX ? DFS_ETOOBIG : raw_read(r, pos, needle_record_bytes(r->info.version, size), record);
    if (rc != 0)
        rpc_fail(c, rc, "cannot read needle blob of %u bytes at %" PRIu64 " of volume %u: %s", size, pos, r->info.id,
                 dfs_err_text(rc));
    return rc;
}

static bool is_intact(uint8_t version, struct bytes record, uint32_t size, struct needle *n, struct bytes *data)
{
    return needle_decode(version, record, n, data) == 0 && n->body_bytes == size && needle_verify(n, *data) == 0;
}

static int read_needle(struct rpc *c, struct raw_volume *r, const struct idx_row *row, struct needle *n, struct bytes *data)
{
    struct bytes record;
    int rc = read_record(c, r, needle_offset_bytes(row->offset), row->size, &record);
    if (rc != 0 || (is_intact(r->info.version, record, row->size, n, data) && n->key == row->key))
        return rc;
    rpc_fail(c, DFS_ECORRUPT, "needle %" PRIx64 " of volume %u is corrupt", row->key, r->info.id);
    return DFS_ECORRUPT;
}

static int read_live(struct rpc *c, struct raw_volume *r, uint64_t key, struct needle *n, struct bytes *data)
{
    struct idx_row row;
    int rc = raw_find(r, key, &row);
    if (rc == 0)
        rc = data != NULL ? read_needle(c, r, &row, n, data) : raw_read_meta(r, needle_offset_bytes(row.offset), n);
    if (rc == 0 && needle_expired(r->info.version, n, clock_wall_s()))
        rc = DFS_ENOTFOUND;
    if (rc == DFS_ENOTFOUND)
        rpc_fail(c, rc, "needle not found %" PRIu64, key);
    return rc;
}

/* These calls report a checksum in its masked form, whichever form is stored. */
static uint32_t told_crc(const struct raw_volume *r, const struct needle *n)
{
    return r->info.version == NEEDLE_V3 ? crc32c_mask(n->checksum) : n->checksum;
}

/* ---- one record ---- */

/* The caller writes this record to other replicas, so it is sent only if its checksum matches. */
static int send_blob(struct rpc *c, struct raw_volume *r, void *)
{
    const VolumeServerPb__ReadNeedleBlobRequest *q = c->request;
    VolumeServerPb__ReadNeedleBlobResponse m = VOLUME_SERVER_PB__READ_NEEDLE_BLOB_RESPONSE__INIT;
    struct bytes record, data;
    struct needle n;
    int rc = read_record(c, r, (uint64_t)q->offset, (uint32_t)q->size, &record);
    if (rc != 0)
        return rc;
    if (!is_intact(r->info.version, record, (uint32_t)q->size, &n, &data))
        return rpc_fail(c, DFS_ECORRUPT, "cannot read needle blob: there is no intact record of size %d at offset %" PRId64,
                        q->size, q->offset);
    m.needle_blob = binary_of(record);
    return rpc_send(c, &m.base);
}

static int read_blob(struct rpc *c)
{
    const VolumeServerPb__ReadNeedleBlobRequest *q = c->request;
    return access_read(c, q->volume_id, send_blob, NULL);
}

static int send_meta(struct rpc *c, struct raw_volume *r, void *)
{
    const VolumeServerPb__ReadNeedleMetaRequest *q = c->request;
    VolumeServerPb__ReadNeedleMetaResponse m = VOLUME_SERVER_PB__READ_NEEDLE_META_RESPONSE__INIT;
    char ttl[TTL_TEXT_MAX];
    struct needle n;
    int rc = q->offset == 0 ? read_live(c, r, q->needle_id, &n, NULL) : raw_read_meta(r, (uint64_t)q->offset, &n);
    if (rc != 0)
        return rc;
    if (q->offset != 0 && n.body_bytes != (q->size < 0 ? 0 : (uint32_t)q->size))
        return rpc_fail(c, DFS_EINVAL, "size mismatch: the record at %" PRId64 " has %u bytes", q->offset, n.body_bytes);
    ttl_format(n.ttl, ttl);
    m.cookie = n.cookie;
    m.last_modified = n.last_modified_s;
    m.crc = told_crc(r, &n);
    m.ttl = ttl;
    m.append_at_ns = n.append_at_ns;
    return rpc_send(c, &m.base);
}

static int read_meta(struct rpc *c)
{
    const VolumeServerPb__ReadNeedleMetaRequest *q = c->request;
    return access_read(c, q->volume_id, send_meta, NULL);
}

static int send_status(struct rpc *c, struct raw_volume *r, void *)
{
    const VolumeServerPb__VolumeNeedleStatusRequest *q = c->request;
    VolumeServerPb__VolumeNeedleStatusResponse m = VOLUME_SERVER_PB__VOLUME_NEEDLE_STATUS_RESPONSE__INIT;
    char ttl[TTL_TEXT_MAX];
    struct bytes data;
    struct needle n;
    int rc = read_live(c, r, q->needle_id, &n, &data);
    if (rc == DFS_ETOOBIG)
        rc = read_live(c, r, q->needle_id, &n, NULL);
    if (rc != 0)
        return rc;
    ttl_format(n.ttl, ttl);
    m.needle_id = n.key;
    m.cookie = n.cookie;
    m.size = n.body_bytes;
    m.last_modified = n.last_modified_s;
    m.crc = told_crc(r, &n);
    m.ttl = ttl;
    return rpc_send(c, &m.base);
}

static int needle_status(struct rpc *c)
{
    const VolumeServerPb__VolumeNeedleStatusRequest *q = c->request;
    int rc = access_read(c, q->volume_id, send_status, NULL);
    return rc == DFS_ENOVOLUME ? rpc_fail(c, rc, "volume not found %u", q->volume_id) : rc;
}

/* ---- writing ---- */

static bool is_here(struct raw_volume *r, uint64_t key, struct bytes record, uint32_t size)
{
    size_t n = NEEDLE_HEADER_BYTES + size + NEEDLE_CHECKSUM_BYTES;
    struct idx_row row;
    struct bytes here;
    return raw_find(r, key, &row) == 0 && row.size == size && raw_read(r, needle_offset_bytes(row.offset), n, &here) == 0 &&
           bytes_eq(here, bytes_of(record.p, n));
}

/* SeaweedFS gives the record a new timestamp. In a managed set it keeps the old one, or repair would spread it to all members,
 * over whatever a client has written or deleted since the record was read. */
static int store_blob(struct rpc *c, struct raw_volume *r, void *generation)
{
    const VolumeServerPb__WriteNeedleBlobRequest *q = c->request;
    struct replica_version v = {.key = q->needle_id, .record = bytes_in(q->needle_blob)};
    uint32_t size = (uint32_t)q->size;
    struct bytes data;
    struct needle n;
    if (v.key == 0 || !is_intact(r->info.version, v.record, size, &n, &data) ||
        v.record.n != needle_record_bytes(r->info.version, size))
        return rpc_fail(c, DFS_EINVAL, "the blob for needle %" PRIu64 " is not an intact record of size %d", v.key, q->size);
    needle_header_encode(&(struct needle_header){n.cookie, v.key, size}, q->needle_blob.data);
    if ((r->info.no_write & VOLUME_READS_ONLY) == 0 && is_here(r, v.key, v.record, size))
        return 0;

    stamps_seen(deps_of(c)->stamps, r->info.last_append_ns);
    uint64_t now_ns = stamps_next(deps_of(c)->stamps);
    bool timed = r->info.version == NEEDLE_V3, keeps_time = q->keeps_time || *(uint32_t *)generation != 0;
    if (timed && (!keeps_time || n.append_at_ns == 0 || n.append_at_ns > now_ns))
        be64_put(q->needle_blob.data + NEEDLE_HEADER_BYTES + size + NEEDLE_CHECKSUM_BYTES, now_ns);
    if (n.stored_sum != 0 && !n.sum_differs) /* a new sum must not hide any damage */
        needle_renew_padding(r->info.version, q->needle_blob.data, v.record.n);
    int rc = access_write(c, q->volume_id, &v, !timed);
    if (rc == 0)
        sets_report_local_change(deps_of(c)->sets, q->volume_id);
    return rc == DFS_EEXIST ? rpc_fail(c, rc, "needle %" PRIu64 " was written or deleted later than this blob", v.key) : rc;
}

static int write_blob(struct rpc *c)
{
    const VolumeServerPb__WriteNeedleBlobRequest *q = c->request;
    uint32_t generation;
    int rc = access_whole(c, q->volume_id, &generation);
    if (rc == 0)
        rc = access_read(c, q->volume_id, store_blob, &generation);
    return rc != 0 ? rc : rpc_send(c, NULL);
}

/* Not supported, because both the source of the data and the target replicas would be addresses from the request. */
static int fetch_and_write(struct rpc *c)
{
    const VolumeServerPb__FetchAndWriteNeedleRequest *q = c->request;
    struct volume_info info;
    if (!store_volume_info(deps_of(c)->store, q->volume_id, &info))
        return access_failed(c, q->volume_id, DFS_ENOVOLUME);
    return rpc_fail(c, DFS_EUNSUPPORTED, "cannot get remote client: dfs does not connect to addresses given in a request");
}

/* ---- all of a volume ---- */

struct walk {
    struct rpc *call;
    struct raw_volume *volume;
};

static int send_prefix(struct walk *w, const struct idx_row *row, uint32_t prefix_bytes, bool skips_content)
{
    VolumeServerPb__ReadAllNeedlesResponse m = VOLUME_SERVER_PB__READ_ALL_NEEDLES_RESPONSE__INIT;
    uint8_t version = w->volume->info.version;
    uint32_t size = skips_content ? 0 : (uint32_t)min_u64(row->size, RECORD_BODY_MAX);
    struct needle_header header;
    struct bytes record, data;
    struct needle n;
    int rc = read_record(w->call, w->volume, needle_offset_bytes(row->offset), size, &record);
    if (rc != 0)
        return rc;
    needle_header_decode((const uint8_t *)record.p, &header);
    m.unverified = skips_content || !is_intact(version, record, row->size, &n, &data) || n.key != row->key;
    if (m.unverified)
        data = bytes_of(record.p + needle_data_offset(version), record.n - needle_data_offset(version));
    m.volume_id = w->volume->info.id;
    m.needle_id = row->key;
    m.cookie = header.cookie;
    m.needle_blob = binary_of(bytes_of(data.p, min_u64(data.n, prefix_bytes)));
    m.last_modified = m.unverified ? 0 : n.last_modified_s;
    return rpc_send(w->call, &m.base);
}

static int send_id(struct walk *w, const struct idx_row *row)
{
    VolumeServerPb__ReadAllNeedlesResponse m = VOLUME_SERVER_PB__READ_ALL_NEEDLES_RESPONSE__INIT;
    if (!raw_find_cookie(w->volume, row->key, &m.cookie))
        return send_prefix(w, row, 1, true);
    m.volume_id = w->volume->info.id;
    m.needle_id = row->key;
    m.unverified = true;
    return rpc_send(w->call, &m.base);
}

/* A file overwritten during the walk has its new entry past the end. It is sent once for each old entry, rather than never. */
static int send_if_live(void *arg, const struct idx_row *row)
{
    VolumeServerPb__ReadAllNeedlesResponse m = VOLUME_SERVER_PB__READ_ALL_NEEDLES_RESPONSE__INIT;
    struct walk *w = arg;
    const VolumeServerPb__ReadAllNeedlesRequest *q = w->call->request;
    struct idx_row live;
    struct bytes data;
    struct needle n;
    int rc = idx_row_deletes(row) || row->key == 0 ? DFS_ENOTFOUND : raw_find(w->volume, row->key, &live);
    if (rc == 0 && live.offset.units8 != row->offset.units8 && needle_offset_bytes(live.offset) < w->volume->info.dat_bytes)
        return 0;
    if (rc == 0 && q->skips_content && q->skips_headers)
        return send_id(w, &live);
    if (rc == 0 && q->prefix_bytes != 0)
        return send_prefix(w, &live, q->prefix_bytes, q->skips_content);
    if (rc == 0)
        rc = read_needle(w->call, w->volume, &live, &n, &data);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    m.volume_id = w->volume->info.id;
    m.needle_id = n.key;
    m.cookie = n.cookie;
    m.needle_blob = binary_of(data);
    m.needle_blob_compressed = (n.flags & NEEDLE_COMPRESSED) != 0;
    m.last_modified = n.last_modified_s;
    m.crc = told_crc(w->volume, &n);
    m.name = binary_of(n.name);
    m.mime = binary_of(n.mime);
    return rpc_send(w->call, &m.base);
}

static int send_all(struct rpc *c, struct raw_volume *r, void *)
{
    return raw_each_entry(r, 0, send_if_live, &(struct walk){c, r});
}

static int read_all(struct rpc *c)
{
    const VolumeServerPb__ReadAllNeedlesRequest *q = c->request;
    int rc = 0;
    for (size_t i = 0; i < q->n_volume_ids && rc == 0; i++)
        rc = access_read(c, q->volume_ids[i], send_all, NULL);
    return rc;
}

/* ---- Query ---- */

static int send_stripe(struct rpc *c, struct bytes text)
{
    const VolumeServerPb__QueryRequest *q = c->request;
    VolumeServerPb__QueriedStripe m = VOLUME_SERVER_PB__QUERIED_STRIPE__INIT;
    struct json_query query = {.selections = q->selections, .selection_count = q->n_selections, .bytes_max = RECORD_BODY_MAX};
    char *records = NULL;
    if (q->filter != NULL)
        query.filter = (struct json_filter){q->filter->field, q->filter->operand, q->filter->value};
    int rc = json_query_run(&query, text, &records, &m.records.len);
    m.records.data = (uint8_t *)records;
    if (rc == 0)
        rc = rpc_send(c, &m.base);
    free(records);
    return rc;
}

static int query_file(struct rpc *c, struct raw_volume *r, void *arg)
{
    const VolumeServerPb__QueryRequest *q = c->request;
    const struct fid *fid = arg;
    char *inflated = NULL;
    struct bytes text;
    struct needle n;
    int rc = read_live(c, r, fid->key, &n, &text);
    bool is_json = q->input_serialization != NULL && q->input_serialization->json_input != NULL;
    if (rc != 0 || !cookie_eq(n.cookie, fid->cookie) || !is_json)
        return rc;
    if ((n.flags & NEEDLE_COMPRESSED) != 0 && gzip_looks_like(text)) {
        rc = gzip_inflate_all(text, RECORD_BODY_MAX, &inflated, &text.n);
        text.p = inflated;
    }
    if (rc == 0)
        rc = send_stripe(c, text);
    free(inflated);
    return rc;
}

static int query(struct rpc *c)
{
    const VolumeServerPb__QueryRequest *q = c->request;
    int rc = 0;
    for (size_t i = 0; i < q->n_from_file_ids && rc == 0 && !rpc_gone(c); i++) {
        struct fid fid;
        if (fid_parse(bytes_str(q->from_file_ids[i]), &fid) != 0)
            return rpc_fail(c, DFS_EINVAL, "wrong fid format: '%.64s'", q->from_file_ids[i]);
        rc = access_read(c, fid.volume_id, query_file, &fid);
    }
    return rc;
}

const struct rpc_method record_calls[] = {
    {SERVICE "ReadNeedleBlob", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(read_needle_blob), read_blob, 0},
    {SERVICE "ReadNeedleMeta", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(read_needle_meta), read_meta, 0},
    {SERVICE "VolumeNeedleStatus", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(volume_needle_status), needle_status, 0},
    {SERVICE "WriteNeedleBlob", PERM_LEGACY, RPC_WRITES, RPC_ON_THREAD, REQUEST(write_needle_blob), write_blob, RECORD_MESSAGE_MAX},
    {SERVICE "FetchAndWriteNeedle", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(fetch_and_write_needle), fetch_and_write, 0},
    {SERVICE "ReadAllNeedles", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(read_all_needles), read_all, 0},
    {SERVICE "Query", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(query), query, 0},
    {0},
};
