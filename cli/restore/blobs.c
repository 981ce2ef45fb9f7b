/* Restores blobs by their ids, with their names, types, times and headers.  The chunks of a chunked file go first, so its id never
 * names an incomplete file. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/restore/kinds.h"
#include "cli/restore/listing.h"
#include "gateway/fs/base/format.h"
#include "gateway/s3/base/gateway.h"
#include "needle/err.h"
#include "net/client/manifest.h"
#include "net/client/object_form.h"
#include "net/gzip.h"
#include "net/health/advice.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"

#define NEW_IDS "new" /* the value of -to */

enum blob_state { BLOB_ABSENT, BLOB_SAME, BLOB_DIFFERS };

/* What has happened to a file and its chunks. */
struct outcome {
    bool is_written, is_kept;
    uint64_t bytes;
};

static bool wants_new_ids(const struct worker *w)
{
    return w->run->options->restore_to[0] != '\0';
}

static bool is_compressed(const struct backup_record *r)
{
    return (r->needle.flags & NEEDLE_COMPRESSED) != 0 && gzip_looks_like(r->data);
}

static bool is_manifest(const struct backup_record *r)
{
    return (r->needle.flags & NEEDLE_CHUNK_MANIFEST) != 0;
}

static const char *check(const char *address, const struct tool_options *o)
{
    uint32_t volume_id;
    struct fid fid;

    if (o->lists_backup && volume_id_parse(bytes_str(address), &volume_id) == 0)
        return NULL;
    if (fid_parse_spelled(bytes_str(address), &fid) != 0)
        return "name a file id, or an address that begins with s3://, fs:// or nbd://";
    if (o->restore_to[0] != '\0' && strcmp(o->restore_to, NEW_IDS) != 0)
        return "the cluster assigns file ids, so -to takes only the word `" NEW_IDS "`";
    return NULL;
}

/* The caller frees out->memory in any case. */
static int read_blob(struct worker *w, const struct fid *fid, struct backup_record *out)
{
    *out = (struct backup_record){0};
    int rc = backup_reader_read(w->run->reader, fid, BACKUP_NEWEST, out);

    if (rc != 0)
        return worker_unreadable(w, fid, rc);
    return 0;
}

int restore_read_manifest(struct worker *w, const struct fid *fid, struct manifest *out)
{
    struct backup_record r;
    int rc = read_blob(w, fid, &r);

    if (rc == 0 && (rc = manifest_parse_stored(r.data, is_compressed(&r), out)) != 0)
        worker_blame_needle(w, fid, rc);
    free(r.memory);
    return rc;
}

/* ---- comparing ---- */

struct comparison {
    struct bytes expected;
    bool differs;
};

static int compare_piece(struct object_op *op, uint64_t at, struct bytes in)
{
    struct comparison *c = op->req.arg;

    if (at == 0)
        c->differs = false;
    if (at + in.n > c->expected.n || !bytes_eq(in, bytes_of(c->expected.p + at, in.n)))
        c->differs = true;
    return 0;
}

static int reject_missing_volume(struct worker *w, const struct fid *fid, const struct backup_record *r)
{
    const char *dir = backup_reader_summary(w->run->reader).dir, *masters = w->run->options->server, *at = w->run->files->at;
    struct advice_command advice =
        at[0] != '\0' ? advice_command("dfs restore -master %s -at %s -collection=%s %s", masters, at, r->collection, dir)
                      : advice_command("dfs restore -master %s -collection=%s %s", masters, r->collection, dir);

    return worker_reject(w,
                         "the cluster does not have volume %" PRIu32 ". `-to " NEW_IDS "` restores the file under a new id, "
                         "and this restores its whole collection with the old ids: %s",
                         fid->volume_id, advice.text);
}

static int find_state(struct worker *w, const struct fid *fid, const struct backup_record *r, enum blob_state *out)
{
    struct comparison c = {.expected = r->data};
    struct object_op op = {
        .req = {.kind = OBJECT_READ, .fid = *fid, .query = BYTES_LIT(MANIFEST_RAW_QUERY), .take = compare_piece, .arg = &c}};
    char *inflated = NULL;
    size_t inflated_bytes;

    *out = BLOB_ABSENT;
    if (wants_new_ids(w))
        return 0;
    if (is_compressed(r) && gzip_inflate_all(r->data, NEEDLE_BODY_MAX, &inflated, &inflated_bytes) == 0)
        c.expected = bytes_of(inflated, inflated_bytes);
    int rc = sync_object(w->cluster.client.admin.sync, &op);
    free(inflated);
    if (rc == DFS_ENOTFOUND)
        return 0;
    if (rc == DFS_ENOVOLUME)
        return reject_missing_volume(w, fid, r);
    if (rc != 0 && !w->run->options->overwrite) /* otherwise a corrupt file is replaced like any other */
        return worker_reject(w, "%s", op.error);
    *out = rc == 0 && !c.differs && op.got_bytes == c.expected.n ? BLOB_SAME : BLOB_DIFFERS;
    return 0;
}

bool restore_blob_is_same(struct worker *w, const struct fid *fid)
{
    enum blob_state state = BLOB_ABSENT;
    struct backup_record r;

    if (read_blob(w, fid, &r) == 0)
        (void)find_state(w, fid, &r, &state);
    free(r.memory);
    return state == BLOB_SAME;
}

/* ---- writing ---- */

static bool fits_in_header(struct bytes text)
{
    for (size_t i = 0; i < text.n; i++)
        if (ascii_is_control(text.p[i]) && text.p[i] != '\t')
            return false;
    return true;
}

/* Appends the headers that were stored with the file.  The checksum of a record does not cover them. */
static int add_pairs(struct lsm_buffer *headers, struct bytes pairs)
{
    const char *name;
    json_t *value;

    if (pairs.n == 0)
        return 0;
    json_t *all = json_loadb(pairs.p, pairs.n, 0, NULL);
    int rc = json_is_object(all) ? 0 : DFS_ECORRUPT;
    json_object_foreach (all, name, value) {
        struct bytes text = bytes_of(json_string_value(value), json_string_length(value));

        if (!fits_in_header(bytes_str(name)) || !fits_in_header(text))
            rc = DFS_ECORRUPT;
        lsm_buffer_add(headers, BYTES_LIT("Seaweed-"));
        lsm_buffer_add(headers, bytes_str(name));
        lsm_buffer_add(headers, BYTES_LIT(": "));
        lsm_buffer_add(headers, text);
        lsm_buffer_add(headers, BYTES_LIT("\r\n"));
    }
    json_decref(all);
    return rc;
}

static void format_query(const struct backup_record *r, char out[OBJECT_QUERY_MAX])
{
    char ttl[TTL_TEXT_MAX];

    snprintf(out, OBJECT_QUERY_MAX, "?fsync=true&mtime=%" PRIu64 "%s", r->needle.last_modified_s, is_manifest(r) ? "&cm=true" : "");
    ttl_format(r->needle.ttl, ttl);
    object_query_add(out, OBJECT_QUERY_MAX, "ttl", ttl);
}

/* A new id is in a volume like the old one. */
static void format_assign(const struct backup_record *r, const char *replication, char out[OBJECT_SUBMIT_QUERY_MAX])
{
    char ttl[TTL_TEXT_MAX], placement[4];

    ttl_format(r->superblock.ttl, ttl);
    replica_placement_format(r->superblock.placement, placement);
    snprintf(out, OBJECT_SUBMIT_QUERY_MAX, "replication=%s", replication[0] != '\0' ? replication : placement);
    object_query_add(out, OBJECT_SUBMIT_QUERY_MAX, "collection", r->collection);
    object_query_add(out, OBJECT_SUBMIT_QUERY_MAX, "ttl", ttl);
}

/* With new ids it changes *fid. */
static int write_blob(struct worker *w, struct fid *fid, const struct backup_record *r)
{
    struct object_op op = {.req = {.kind = wants_new_ids(w) ? OBJECT_WRITE : OBJECT_OVERWRITE, .fid = *fid}};
    char name[NEEDLE_NAME_MAX + 1], query[OBJECT_QUERY_MAX], assign[OBJECT_SUBMIT_QUERY_MAX];
    struct lsm_buffer headers = {0};
    struct object_form form;

    if (!fits_in_header(r->needle.mime))
        return DFS_ECORRUPT;
    format_query(r, query);
    op.req.query = bytes_str(query);
    format_assign(r, w->run->options->replication, assign);
    op.req.assign_query = bytes_str(assign);
    snprintf(name, sizeof name, "%.*s", BYTES_SHOWN(r->needle.name, NEEDLE_NAME_MAX));
    object_form_init(&form, name, r->needle.mime.n != 0 ? r->needle.mime : BYTES_LIT("application/octet-stream"));
    if (is_compressed(r))
        object_form_set_gzip(&form);
    object_form_attach(&form, r->data, &op.req);
    lsm_buffer_add(&headers, form.headers);
    int rc = add_pairs(&headers, r->needle.pairs);
    op.req.headers = bytes_of(headers.p, headers.n);
    if (headers.has_failed)
        rc = DFS_ENOMEM;
    if (rc == 0 && sync_object(w->cluster.client.admin.sync, &op) != 0)
        rc = worker_reject(w, "%s%s", op.error, wants_new_ids(w) ? "" : "; `-to " NEW_IDS "` restores the file under a new id");
    if (rc == 0)
        *fid = op.fid;
    lsm_buffer_release(&headers);
    return rc;
}

static bool must_keep(const struct worker *w, enum blob_state state)
{
    return state == BLOB_DIFFERS && !w->run->options->overwrite;
}

static int write_if_needed(struct worker *w, struct fid *fid, const struct backup_record *r, enum blob_state state,
                           struct outcome *out)
{
    if (must_keep(w, state))
        out->is_kept = true;
    if (out->is_kept || state == BLOB_SAME)
        return 0;
    out->is_written = true;
    out->bytes += r->data.n;
    if (w->run->options->dry_run)
        return 0;
    return write_blob(w, fid, r);
}

static int restore_chunk(struct worker *w, struct fid *fid, struct outcome *out)
{
    struct backup_record r;
    enum blob_state state;
    int rc = read_blob(w, fid, &r);

    if (rc == 0)
        rc = find_state(w, fid, &r, &state);
    if (rc == 0)
        rc = write_if_needed(w, fid, &r, state, out);
    free(r.memory);
    return rc;
}

static int restore_chunked(struct worker *w, struct fid *fid, struct backup_record r, enum blob_state state, struct outcome *out)
{
    struct manifest m;
    struct jsonw json;
    int rc = manifest_parse_stored(r.data, is_compressed(&r), &m);

    if (rc != 0)
        return worker_unreadable(w, fid, rc);
    for (uint32_t i = 0; i < m.count && rc == 0 && !out->is_kept; i++)
        rc = restore_chunk(w, &m.chunks[i].fid, out);
    jsonw_init(&json, false);
    if (rc == 0 && wants_new_ids(w)) {
        manifest_format(&m, m.name, bytes_str(m.mime), &json);
        rc = jsonw_done(&json, &r.data);
    }
    if (rc == 0)
        rc = write_if_needed(w, fid, &r, state, out);
    jsonw_release(&json);
    manifest_release(&m);
    return rc;
}

bool restore_needle_is_of_gateway(const struct needle *n)
{
    return n->last_modified_s == S3_CHUNK_DATE_S || n->last_modified_s == FS_NEEDLE_DATE_S;
}

static int restore_blob(struct worker *w, struct fid *fid, const struct backup_record *r, struct outcome *out)
{
    struct journal_header header;
    struct bytes payload;
    enum blob_state state;

    if (restore_needle_is_of_gateway(&r->needle) || journal_header_decode(r->data, &header, &payload) == 0)
        return worker_reject(w, "it is a part of a bucket, a file system or a disk: restore that by its address");
    int rc = find_state(w, fid, r, &state);
    if (rc != 0)
        return rc;
    if (is_manifest(r) && !must_keep(w, state))
        return restore_chunked(w, fid, *r, state, out);
    return write_if_needed(w, fid, r, state, out);
}

static void print_new_id(const struct worker *w, const char *id)
{
    struct jsonw json;

    if (!w->run->options->json) {
        printf("%s is now %s\n", w->name, id);
        return;
    }
    jsonw_init(&json, false);
    jsonw_object(&json);
    jsonw_put_str(&json, "oldId", w->name);
    jsonw_put_str(&json, "newId", id);
    jsonw_object_end(&json);
    json_print(&json);
}

static int restore(struct worker *w)
{
    struct outcome outcome = {0};
    struct backup_record r = {0};
    char text[FID_TEXT_MAX];
    struct fid fid;
    int rc = fid_parse_spelled(bytes_str(w->run->address), &fid);

    if (rc == 0)
        rc = read_blob(w, &fid, &r);
    if (rc == 0)
        rc = restore_blob(w, &fid, &r, &outcome);
    free(r.memory);
    if (rc != 0)
        return rc;
    if (outcome.is_kept)
        worker_count_kept(w, NULL);
    else if (outcome.is_written)
        worker_count_restored(w, outcome.bytes);
    else
        worker_count_present(w);
    fid_format(&fid, text);
    if (wants_new_ids(w) && !w->run->options->dry_run)
        print_new_id(w, text);
    return 0;
}

/* ---- listing ---- */

static void print_needle(void *worker, uint32_t volume_id, const struct needle *n)
{
    struct listed_entry e = {LISTED_BLOB, (int64_t)n->last_modified_s, n->data_bytes, n->name};
    char text[FID_TEXT_MAX];

    fid_format(&(struct fid){.volume_id = volume_id, .cookie = n->cookie, .key = n->key}, text);
    listing_print(worker, &e, "%s", text);
}

static int list(struct worker *w)
{
    struct backup_record r = {0};
    struct fid fid = {0};

    if (volume_id_parse(bytes_str(w->run->address), &fid.volume_id) == 0) {
        int rc = backup_reader_each_needle(w->run->reader, fid.volume_id, print_needle, w);

        if (rc == DFS_ENOVOLUME)
            return worker_unreadable(w, &fid, rc);
        return rc;
    }
    int rc = fid_parse_spelled(bytes_str(w->run->address), &fid);
    if (rc == 0)
        rc = read_blob(w, &fid, &r);
    if (rc == 0)
        print_needle(w, fid.volume_id, &r.needle);
    free(r.memory);
    return rc;
}

static void print_volume(void *worker, uint32_t id, const char *collection, uint64_t bytes)
{
    struct listed_entry e = {.kind = LISTED_VOLUME, .bytes = bytes, .detail = bytes_str(collection)};

    listing_print(worker, &e, "%" PRIu32, id);
}

static int list_all(struct worker *w)
{
    backup_reader_each_volume(w->run->reader, print_volume, w);
    return 0;
}

const struct restore_kind restore_blobs = {
    .scheme = "",
    .service = FS_SERVICE, /* no partition is called */
    .one = "file",
    .many = "files",
    .check = check,
    .restore = restore,
    .list = list,
    .list_all = list_all,
};
