/* dfs ls: takes the volumes from the leader, a page at a time, and streams the files of each from one of its replicas. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "cli/admin/list_walk.h"
#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/files/chunk_guard.h"
#include "cli/undo/since.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/ttl.h"
#include "net/cluster/collection_role.h"
#include "net/pb/files.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/stream.h"
#include "net/text/json_print.h"
#include "net/text/jsonw.h"
#include "net/text/reporter.h"
#include "volume/tools/choice.h"

#define TOOL "ls"
#define SECOND_NS 1000000000ull
#define RETRY_MS 500u
#define FLUSH_EVERY_MS 2000u  /* rows that are printed together are aligned */
#define IDLE_ROUNDS_MAX 4u    /* over all replicas of a volume, without progress */
#define UNREADABLE_MAX 100u   /* records of one volume that are named before it is given up */

struct listing {
    const struct tool_options *o;
    struct admin admin;
    struct grpc_caller *caller;
    struct table table;
    uint64_t flush_at_ms;
    const char *volumes; /* with the next two, the filter of this pass */
    uint64_t since_ns, until_ns;
    bool seeks_manifests; /* the second pass of finish_guarded() */
    uint64_t selected_until_ns;
    struct chunk_guard guard;
    uint64_t volume_count; /* that matched the options */
    bool is_stopped;
    int status;
};

/* One volume while it is being listed. */
struct volume_listing {
    struct listing *listing;
    uint32_t id;
    const char *collection;
    bool is_unavailable; /* according to the leader, so a lookup does not wait for a replica to return */
    uint64_t next_key;
    DfsPb__FileListPage__End end; /* of the last page */
    bool is_unreadable;           /* a replica has reported that of next_key */
    bool may_recover;             /* a replica has failed in this round for a reason that can pass */
    char why[ADDR_TEXT_MAX + GRPC_WHY_MAX + ASSIGN_ERROR_MAX];
};

static const struct table_column columns[] = {
    {"ID", TABLE_LEFT}, {"SIZE", TABLE_RIGHT}, {"WRITTEN", TABLE_LEFT}, {"COLLECTION", TABLE_LEFT}, {"NAME", TABLE_LEFT},
};

/* ---- output ---- */

static struct bytes text_of(ProtobufCBinaryData data)
{
    return data.len > 0 ? bytes_of(data.data, data.len) : BYTES_LIT("");
}

static void print_row(const struct volume_listing *v, const char *id, const DfsPb__ListedFile *f)
{
    struct table *t = &v->listing->table;

    table_text(t, id);
    if (f->is_manifest)
        table_text(t, "chunked");
    else
        table_bytes(t, f->size);
    table_time(t, f->written_ns / SECOND_NS);
    table_name(t, bytes_str(v->collection));
    table_name(t, text_of(f->name));
}

static void print_json(const struct volume_listing *v, const char *id, const DfsPb__ListedFile *f)
{
    struct ttl ttl = ttl_from_u32(f->ttl);
    uint64_t written_s = f->written_ns / SECOND_NS;
    char ttl_text[TTL_TEXT_MAX];
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "fid", id);
    jsonw_put_u64(&w, "size", f->size);
    jsonw_put_u64(&w, "written", written_s);
    jsonw_put_str(&w, "collection", v->collection);
    jsonw_put_string(&w, "name", text_of(f->name));
    jsonw_put_string(&w, "mime", text_of(f->mime));
    if (f->modified_s != 0)
        jsonw_put_u64(&w, "mtime", f->modified_s);
    if (!ttl_is_none(ttl))
        jsonw_put_string(&w, "ttl", bytes_of(ttl_text, ttl_format(ttl, ttl_text)));
    if (!ttl_is_none(ttl) && written_s != 0)
        jsonw_put_u64(&w, "expires", written_s + 60ull * ttl_minutes(ttl));
    if (f->is_manifest)
        jsonw_put_bool(&w, "chunked", true);
    if (f->is_compressed)
        jsonw_put_bool(&w, "compressed", true);
    jsonw_object_end(&w);
    json_print(&w);
}

/* A manifest is written after its chunks, so -since alone never selects a chunk without its manifest. */
static bool guards_chunks(const struct tool_options *o)
{
    return o->only_ids && (o->volumes[0] != '\0' || o->until[0] != '\0');
}

/* Whether the options select a file that the second pass has found. */
static bool is_selected(const struct listing *l, uint32_t volume_id, uint64_t written_ns)
{
    return volume_choice_has(l->o->volumes, volume_id) && (l->selected_until_ns == 0 || written_ns < l->selected_until_ns);
}

static int take_file(const struct volume_listing *v, const DfsPb__ListedFile *f)
{
    struct listing *l = v->listing;
    struct fid fid = {v->id, f->cookie, f->key};
    char id[FID_TEXT_MAX];

    if (l->seeks_manifests)
        return f->is_manifest && !is_selected(l, v->id, f->written_ns) ? chunk_guard_add_manifest(&l->guard, fid) : 0;
    if (guards_chunks(l->o) && !f->is_manifest && chunk_guard_suspects(text_of(f->name)))
        return chunk_guard_hold(&l->guard, fid);
    fid_format(&fid, id);
    if (l->o->json)
        print_json(v, id, f);
    else if (l->o->only_ids)
        puts(id);
    else
        print_row(v, id, f);
    return 0;
}

/* Stops the listing if rc, the result of take_file(), is a failure, or if the output cannot be written. */
static void check_output(struct listing *l, int rc)
{
    if (rc == 0 && fflush(stdout) == 0 && ferror(stdout) == 0)
        return;
    stream_exit_if_closed(rc == 0 ? errno : 0);
    l->status = tool_complain(TOOL, "cannot write the list: %s", rc != 0 ? dfs_err_text(rc) : strerror(errno));
    l->is_stopped = true;
}

/* ---- one volume ---- */

static int take_page(void *arg, const ProtobufCMessage *message)
{
    const DfsPb__FileListPage *page = (const DfsPb__FileListPage *)message;
    struct volume_listing *v = arg;
    struct listing *l = v->listing;
    int rc = 0;

    for (size_t i = 0; i < page->n_files && rc == 0; i++)
        rc = take_file(v, page->files[i]);
    if (clock_mono_ms() >= l->flush_at_ms) {
        table_flush(&l->table);
        l->flush_at_ms = clock_mono_ms() + FLUSH_EVERY_MS;
    }
    check_output(l, rc);
    if (l->is_stopped)
        return DFS_ECANCELLED;
    if (page->next_key > v->next_key) {
        v->next_key = page->next_key;
        v->is_unreadable = false;
    }
    v->end = page->end;
    v->is_unreadable |= page->end == DFS_PB__FILE_LIST_PAGE__END__UNREADABLE;
    return 0;
}

static bool is_done(const struct volume_listing *v)
{
    return v->listing->is_stopped || v->end == DFS_PB__FILE_LIST_PAGE__END__COMPLETE ||
           v->end == DFS_PB__FILE_LIST_PAGE__END__OF_GATEWAYS;
}

static void list_from(struct volume_listing *v, const struct addr *server)
{
    struct listing *l = v->listing;
    DfsPb__FileListRequest q = DFS_PB__FILE_LIST_REQUEST__INIT;
    struct grpc_sync_call call = {.to = server, .path = "/dfs_pb.Files/List", .request = &q.base, .silence_ms = l->o->timeout_ms,
                                  .response_type = &dfs_pb__file_list_page__descriptor};
    char url[ADDR_TEXT_MAX];

    q.volume_id = v->id;
    q.from_key = v->next_key;
    q.since_ns = l->since_ns;
    q.until_ns = l->until_ns;
    int rc = grpc_caller_each(l->caller, &call, take_page, v);
    addr_format(server, url);
    if (rc == DFS_EUNSUPPORTED)
        (void)snprintf(v->why, sizeof v->why, "%s runs an older version of dfs, or SeaweedFS: upgrade it to use this command", url);
    else
        (void)snprintf(v->why, sizeof v->why, "%s: %s", url,
                       rc == 0 ? "its list is incomplete" : call.why[0] != '\0' ? call.why : dfs_err_text(rc));
    if (rc == DFS_ETIMEOUT)
        master_client_mark_silent(sync_client_objects(l->admin.client)->masters, server);
    v->may_recover |= rc != 0 && rc != DFS_EUNSUPPORTED && rc != DFS_EDENIED && rc != DFS_ETIMEOUT;
}

/* Tries each replica once.  The volume is looked up for each round, because it may have moved. */
static void try_replicas(struct volume_listing *v)
{
    struct master_client *masters = sync_client_objects(v->listing->admin.client)->masters;
    struct master_lookup lookup = {.volume_id = v->id, .no_wait = v->is_unavailable};
    int rc = sync_lookup(v->listing->admin.client, &lookup);

    v->may_recover = false;
    if (rc != 0) {
        (void)snprintf(v->why, sizeof v->why, "%s",
                       rc == DFS_ENOTFOUND || v->is_unavailable ? "no up-to-date replica is online" : lookup.error);
        return;
    }
    const struct addr *order[MASTER_PLACES_MAX];
    uint32_t front = 0, back = lookup.count;
    for (uint32_t i = 0; i < lookup.count; i++)
        order[master_client_is_silent(masters, lookup.places[i]) ? --back : front++] = lookup.places[i];
    for (uint32_t i = 0; i < lookup.count && !is_done(v); i++)
        list_from(v, order[i]);
}

static void list_volume(struct listing *l, uint32_t id, const json_t *volume)
{
    struct volume_listing v = {.listing = l, .id = id, .collection = survey_text(volume, "Collection"),
                               .is_unavailable = strcmp(survey_text(volume, "State"), "unavailable") == 0};

    for (uint32_t idle_rounds = 0, unreadable = 0;;) {
        uint64_t from = v.next_key;

        try_replicas(&v);
        if (is_done(&v))
            break;
        if (v.next_key > from) {
            idle_rounds = 0;
        } else if (v.may_recover && ++idle_rounds < IDLE_ROUNDS_MAX) {
            clock_sleep_ms(RETRY_MS);
        } else if (v.is_unreadable && v.next_key < UINT64_MAX && unreadable++ < UNREADABLE_MAX) {
            l->status = tool_complain(TOOL, "volume %u: no replica can read the file with the key %" PRIx64, id, v.next_key++);
            v.is_unreadable = false;
        } else {
            l->status = tool_complain(TOOL, "cannot list %svolume %u: %s", v.next_key > 0 ? "the rest of " : "", id, v.why);
            return;
        }
    }
    if (v.end != DFS_PB__FILE_LIST_PAGE__END__OF_GATEWAYS)
        return;
    if (l->o->names_collection) {
        l->status = tool_complain(TOOL,
                                  "collection '%.100s' " COLLECTION_OF_GATEWAYS ", which only the gateways may change: "
                                  "use `dfs nbd ls`, an S3 client or a mount",
                                  v.collection);
        l->is_stopped = true;
    } else if (l->volumes[0] != '\0') {
        tool_complain(TOOL, "volume %u " COLLECTION_OF_GATEWAYS ", and is not listed", id);
    }
}

/* ---- all volumes ---- */

static bool take_volume(void *listing, const json_t *volume)
{
    uint32_t id = (uint32_t)survey_number(volume, "Id");
    struct listing *l = listing;

    if (volume_choice_has(l->volumes, id)) {
        if (l->volume_count++ == 0)
            l->flush_at_ms = clock_mono_ms() + FLUSH_EVERY_MS;
        list_volume(l, id, volume);
    }
    return !l->is_stopped;
}

static void list_volumes(struct listing *l)
{
    struct list_walk walk = {
        .target = admin_target("/vol/ls"), .array = "Volumes", .take = take_volume, .arg = l, .is_patient = true};

    admin_target_text(&walk.target, "collection", l->o->names_collection ? l->o->collection : NULL);
    if (list_walk_run(&l->admin, &walk) != 0)
        l->status = 1;
    if (walk.warning[0] != '\0')
        l->status = tool_complain(TOOL, "%s", walk.warning);
}

/* Prints the files that were held back, after a second pass has found the manifests that the filter excludes. */
static void finish_guarded(struct listing *l)
{
    int status = l->status;

    l->seeks_manifests = true;
    l->selected_until_ns = l->until_ns;
    l->since_ns = l->volumes[0] == '\0' ? l->until_ns : l->since_ns;
    l->until_ns = 0;
    l->volumes = "";
    l->status = 0;
    list_volumes(l);
    if (l->status != 0 || chunk_guard_print(&l->guard, TOOL, l->admin.client) != 0)
        status = tool_complain(TOOL, "left out %s that may be chunks of large files, because not all manifests could be read",
                               phrase_count(l->guard.held.count, "file", "files").text);
    l->status = status;
}

/* An empty list is correct for a collection without files, but must not hide a mistyped name or number. */
static void report_no_match(struct listing *l)
{
    const struct tool_options *o = l->o;

    if (o->volumes[0] != '\0')
        l->status = tool_complain(TOOL, "no volume%s matches -volumes %.100s", o->names_collection ? " of that collection" : "",
                                  o->volumes);
    else if (o->collection[0] != '\0')
        l->status = tool_complain(TOOL, "collection '%.100s' has no volumes; `dfs collection ls` lists the names", o->collection);
}

int tool_ls(const struct tool_options *o, int, char **)
{
    struct listing l = {.o = o, .volumes = o->volumes};

    if (o->json && o->only_ids)
        return tool_usage(TOOL, "-json and -ids exclude each other");
    struct time_range range;
    const char *why = time_range_parse(o->since, o->until, &range);
    if (why != NULL)
        return tool_usage(TOOL, why);
    l.since_ns = range.since_s * SECOND_NS;
    l.until_ns = range.until_s * SECOND_NS;
    l.status = admin_open(&l.admin, TOOL, o);
    if (l.status != 0)
        return l.status;
    table_begin(&l.table, stdout, columns, ARRAY_LEN(columns));
    int rc = grpc_caller_new(TLS_GRPC_CLIENT, &l.caller);
    if (rc == 0)
        list_volumes(&l);
    if (l.guard.held.count > 0 && !l.is_stopped)
        finish_guarded(&l);
    chunk_guard_release(&l.guard);
    if (table_end(&l.table) != 0 || rc != 0)
        l.status = tool_complain(TOOL, "%s", dfs_err_text(DFS_ENOMEM));
    if (!l.is_stopped)
        check_output(&l, 0);
    if (l.status == 0 && l.volume_count == 0)
        report_no_match(&l);
    grpc_caller_stop(l.caller);
    grpc_caller_free(l.caller);
    admin_close(&l.admin);
    return l.status;
}
