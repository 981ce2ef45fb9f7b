/* dfs show: prints the superblock, index entries and records of a volume. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/erasure/manifest.h"
#include "needle/fid.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/stub_table.h"
#include "volume/tools/tools.h"
#include "volume/tools/visit.h"

struct showing {
    struct visit visit;
    bool rows, as_json;
    struct fid fid; /* volume 0 = no file was requested */
    uint64_t entry_number;
};

static void show_text(const char *label, struct bytes text)
{
    if (text.n == 0)
        return;
    printf("  %-13s", label);
    for (size_t i = 0; i < text.n; i++)
        putchar(ascii_is_control(text.p[i]) ? '?' : text.p[i]);
    putchar('\n');
}

static void show_time(const char *label, uint64_t wall_s)
{
    if (wall_s != 0)
        show_text(label, bytes_str(phrase_time(wall_s).text));
}

static void show_ttl(struct ttl ttl)
{
    char text[TTL_TEXT_MAX];

    show_text("time to live", bytes_of(text, ttl_format(ttl, text)));
}

static void show_superblock(const struct visit *v)
{
    const struct volume_info *i = &v->info;
    char placement[4], shard_set[SHARD_SET_ID_TEXT_MAX];

    replica_placement_format(i->placement, placement);
    printf("Volume %u, %s.dat\n", i->id, v->volume->base);
    show_text("collection", bytes_str(i->collection));
    printf("  format       version %u, offsets of %u bytes\n", i->version, v->volume->offset_width);
    printf("  replication  %s: %s\n", placement, phrase_count(replica_placement_copies(i->placement), "replica", "replicas").text);
    if (i->shard_set != 0)
        printf("  shard set    %s, %s\n", shard_set_id_format(i->shard_set, shard_set),
               phrase_count(i->stub_count, "stub", "stubs").text);
    show_ttl(i->ttl);
    printf("  vacuumed     %s\n", phrase_count(i->compact_revision, "time", "times").text);
    printf("  length       %" PRIu64 " bytes\n", i->dat_bytes);
    printf("  files        %" PRIu64 " live; %" PRIu64 " deleted or overwritten, with %s\n", i->live_count, i->delete_count,
           phrase_bytes(i->deleted_bytes).text);
    show_time("last write", i->last_append_ns / 1000000000);
    show_text("note", bytes_str(i->reason));
}

static void show_needle(const struct needle *n, uint8_t version, const char *verdict)
{
    show_text("name", n->name);
    show_text("type", n->mime);
    show_text("headers", n->pairs);
    printf("  data         %u bytes%s%s\n", n->data_bytes, (n->flags & NEEDLE_COMPRESSED) != 0 ? ", compressed" : "",
           (n->flags & NEEDLE_CHUNK_MANIFEST) != 0 ? ", a list of chunks" : "");
    printf("  checksum     %08x, %s\n", n->checksum, verdict);
    show_time("modified", n->last_modified_s);
    show_time("written", n->append_at_ns / 1000000000);
    show_ttl(n->ttl);
    if (needle_expired(version, n, clock_wall_s()))
        show_text("note", BYTES_LIT("expired"));
}

static void begin_line(struct jsonw *w, const char *kind)
{
    jsonw_init(w, false);
    jsonw_object(w);
    jsonw_put_str(w, "kind", kind);
}

static void end_line(struct jsonw *w)
{
    jsonw_object_end(w);
    json_print(w);
}

static void put_ttl(struct jsonw *w, struct ttl ttl)
{
    char text[TTL_TEXT_MAX];

    jsonw_put_string(w, "ttl", bytes_of(text, ttl_format(ttl, text)));
}

static void show_superblock_as_json(const struct visit *v)
{
    const struct volume_info *i = &v->info;
    char placement[4], shard_set[SHARD_SET_ID_TEXT_MAX], path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct jsonw w;

    replica_placement_format(i->placement, placement);
    begin_line(&w, "volume");
    jsonw_put_u64(&w, "volume", i->id);
    jsonw_put_str(&w, "path", volume_path(v->volume, ".dat", path));
    jsonw_put_str(&w, "collection", i->collection);
    jsonw_put_u64(&w, "version", i->version);
    jsonw_put_u64(&w, "offsetBytes", v->volume->offset_width);
    jsonw_put_str(&w, "replication", placement);
    if (i->shard_set != 0) {
        jsonw_put_str(&w, "shardSet", shard_set_id_format(i->shard_set, shard_set));
        jsonw_put_u64(&w, "stubs", i->stub_count);
    }
    put_ttl(&w, i->ttl);
    jsonw_put_u64(&w, "vacuums", i->compact_revision);
    jsonw_put_u64(&w, "size", i->dat_bytes);
    jsonw_put_u64(&w, "live", i->live_count);
    jsonw_put_u64(&w, "deleted", i->delete_count);
    jsonw_put_u64(&w, "deletedBytes", i->deleted_bytes);
    jsonw_put_u64(&w, "written", i->last_append_ns / 1000000000);
    jsonw_put_str(&w, "note", i->reason);
    end_line(&w);
}

/* Adds the fields that the record itself has. */
static void put_needle(struct jsonw *w, const struct needle *n, uint8_t version)
{
    jsonw_put_string(w, "name", n->name);
    jsonw_put_string(w, "type", n->mime);
    jsonw_put_string(w, "headers", n->pairs);
    jsonw_put_u64(w, "size", n->data_bytes);
    jsonw_put_bool(w, "compressed", (n->flags & NEEDLE_COMPRESSED) != 0);
    jsonw_put_bool(w, "chunked", (n->flags & NEEDLE_CHUNK_MANIFEST) != 0);
    jsonw_put_printf(w, "checksum", "%08x", n->checksum);
    jsonw_put_u64(w, "modified", n->last_modified_s);
    jsonw_put_u64(w, "written", n->append_at_ns / 1000000000);
    put_ttl(w, n->ttl);
    jsonw_put_bool(w, "expired", needle_expired(version, n, clock_wall_s()));
}

static int read_stub(const struct visit *v, const struct idx_row *row, struct record *out)
{
    struct stub stub;
    int rc = stub_read_entry(v->gen->fd, v->gen->shard_set, row, &stub);

    *out = (struct record){0};
    if (rc == 0)
        out->needle = stub_needle(&stub);
    return rc;
}

static void show_record(struct visit *v, const struct fid *asked, bool as_json)
{
    struct needle_value value;
    struct record r;
    char fid[FID_TEXT_MAX];

    fid_format(asked, fid);
    if (needle_map_get(v->gen->map, asked->key, &value) != 0) {
        console_error(&v->console, "there is no file %s: it was never written, or is deleted and vacuumed", fid);
        return;
    }
    struct idx_row row = {asked->key, value.offset, value.size};
    bool is_stub = volume_gen_has_stub(v->gen, row.offset);
    int rc = is_stub ? read_stub(v, &row, &r) : visit_read(v, &row, &r);
    if (rc == 0 && as_json) {
        struct jsonw w;

        begin_line(&w, "blob");
        jsonw_put_str(&w, "fid", fid);
        jsonw_put_str(&w, "state", value.deleted ? "deleted" : "live");
        jsonw_put_u64(&w, "offset", needle_offset_bytes(row.offset));
        jsonw_put_bool(&w, "cookieMatches", r.needle.cookie == asked->cookie);
        if (!is_stub)
            jsonw_put_bool(&w, "intact", needle_verify(&r.needle, r.data) == 0);
        put_needle(&w, &r.needle, v->info.version);
        end_line(&w);
    } else if (rc == 0) {
        printf("File %s, %s, at byte %" PRIu64 "\n", fid, value.deleted ? "deleted" : "live", needle_offset_bytes(row.offset));
        if (r.needle.cookie != asked->cookie)
            printf("  cookie       %08x, does NOT match this file id\n", r.needle.cookie);
        const char *verdict = is_stub                                 ? "not checked: the data is in the shards"
                              : needle_verify(&r.needle, r.data) == 0 ? "correct"
                                                                      : "WRONG";
        show_needle(&r.needle, v->info.version, verdict);
    } else {
        visit_report_unreadable(v, &row, rc);
    }
    free(r.bytes);
}

static const char *fate_of(const struct visit *v, const struct idx_row *row)
{
    struct needle_value now;

    if (needle_map_get(v->gen->map, row->key, &now) != 0)
        return "not in use";
    return now.offset.units8 != row->offset.units8 ? "overwritten" : now.deleted ? "deleted" : "live";
}

static void show_entry_as_json(const struct showing *s, const struct idx_row *row, const char *fid)
{
    struct jsonw w;

    begin_line(&w, "entry");
    jsonw_put_u64(&w, "number", s->entry_number);
    jsonw_put_str(&w, "fid", fid);
    jsonw_put_bool(&w, "deletes", idx_row_deletes(row));
    if (!idx_row_deletes(row)) {
        jsonw_put_u64(&w, "size", row->size);
        jsonw_put_u64(&w, "offset", needle_offset_bytes(row->offset));
        jsonw_put_str(&w, "state", fate_of(&s->visit, row));
    }
    end_line(&w);
}

static int show_entry(void *arg, const struct idx_row *row)
{
    struct showing *s = arg;
    char fid[FID_TEXT_MAX];

    s->entry_number++;
    if (s->fid.volume_id != 0 && row->key != s->fid.key)
        return 0;
    visit_fid_of(&s->visit, row, fid);
    if (s->as_json)
        show_entry_as_json(s, row, fid);
    else if (idx_row_deletes(row))
        printf("  entry %" PRIu64 ": deletes %s\n", s->entry_number, fid);
    else
        printf("  entry %" PRIu64 ": %s, %u bytes at %" PRIu64 ", %s\n", s->entry_number, fid, row->size,
               needle_offset_bytes(row->offset), fate_of(&s->visit, row));
    return 0;
}

static int show_entries(struct showing *s)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint64_t bytes;
    int fd = -1, rc = disk_open(volume_path(s->visit.volume, ".idx", path), O_RDONLY, &fd);

    s->entry_number = 0;
    if (rc == 0)
        rc = disk_size(fd, &bytes);
    if (rc == 0)
        rc = idx_file_each(fd, s->visit.volume->offset_width, 0, bytes, show_entry, s);
    disk_close(&fd);
    return rc;
}

static int show_volume(struct visit *v)
{
    struct showing *s = CONTAINER_OF(v, struct showing, visit);

    if (s->fid.volume_id != 0)
        show_record(v, &s->fid, s->as_json);
    else if (s->as_json)
        show_superblock_as_json(v);
    else
        show_superblock(v);
    return s->rows ? show_entries(s) : 0;
}

int show_main(const struct file_tool_options *o, int argc, char **argv)
{
    struct showing s = {.visit = {.volumes = o->volumes, .use = show_volume}, .rows = o->rows, .as_json = o->json};
    char volume[FID_TEXT_MAX];

    if (argc == 0)
        return console_usage("show", "specify a data directory or a volume file");
    if (console_start(&s.visit.console, "show") != 0)
        return 1;
    if (argc == 1)
        visit_path(&s.visit, argv[0]);
    for (int i = 1; i < argc; i++) {
        if (fid_parse_spelled(bytes_str(argv[i]), &s.fid) != 0)
            return console_usage("show", "only file ids may follow the directory or file");
        snprintf(volume, sizeof volume, "%u", s.fid.volume_id);
        s.visit.volumes = volume;
        visit_path(&s.visit, argv[0]);
    }
    return s.visit.console.status;
}
