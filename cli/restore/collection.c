/* Restores a collection of blobs, a volume at a time.  A volume that the cluster lacks is sent to one server, and repair creates
 * its other replicas.  One that the cluster has is never written to, but only compared with the backup.  The leader says which of
 * these applies (master/api/restore_http.c), and cli/backup/DESIGN.md has the rules. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/admin_call.h"
#include "cli/backup/saved.h"
#include "cli/restore/kinds.h"
#include "cli/restore/volume_send.h"
#include "cli/undo/trash_client.h"
#include "master/raft/safety_margin.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"
#include "net/client/manifest.h"
#include "net/health/advice.h"
#include "net/pb/files.pb-c.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "volume/tools/choice.h"

#define POLL_MS      100u
#define NAMED_MAX    20u /* blobs that stay as they are; -dryRun names all */
#define EXPIRES_IN_S 600u

/* A blob of the backup that has not expired. */
struct saved_blob {
    uint64_t key, written_ns;
    uint32_t cookie, bytes;
    enum { MISSING, EXPIRING, REWRITTEN, DIFFERENT, SAME } state; /* in the cluster; one that is EXPIRING may be missing */
    bool is_manifest;
};

struct saved_volume {
    uint32_t id;
    const char *collection;
    char replication[4];
    bool is_served, is_in_trash, has_other_in_trash; /* on some server, at the start */
    bool is_damaged;                                 /* in the backup, as far as that is known yet */
    bool is_sent, lacks_replicas;
};

struct collection_restore {
    struct worker *w;
    struct backup_summary backup;
    struct admin admin;
    struct trash_client servers;
    struct fsm_ids ids; /* to be reserved */
    bool is_foreign;    /* the backup is of another cluster */
    struct saved_volume *volumes;
    size_t count, cap;
    uint32_t *losses; /* the volumes that need -acceptLoss */
    size_t loss_count;
    char state[16], server[ADDR_TEXT_MAX]; /* the leader's last response */

    struct saved_volume *volume; /* the present one, or NULL */
    struct saved_blob *blobs;    /* of that volume, by key */
    size_t blob_count, blob_cap;
    uint64_t blob_bytes;
    bool has_gateway_data, lacks_memory, is_list_complete;
};

static int reject_gateways(struct worker *w)
{
    return worker_fail(w, "it " COLLECTION_OF_GATEWAYS ", which are restored by their addresses. This lists them: %s",
                       advice_command("dfs restore -list %s", backup_reader_summary(w->run->reader).dir).text);
}

static int reject_taken(const struct collection_restore *r)
{
    return worker_reject(r->w, "its id now belongs to another volume. Restore it into a new cluster: %s",
                         advice_command("dfs restore -dir NEW -volumes %u -mdir NEW %s", r->volume->id, r->backup.dir).text);
}

static bool accepts_loss(const struct collection_restore *r)
{
    const char *names = r->w->run->files->accept_loss;

    return names[0] != '\0' && volume_choice_has(names, r->volume->id);
}

static int reject_loss(struct collection_restore *r, const char *what)
{
    r->losses[r->loss_count++] = r->volume->id;
    return worker_reject(r->w, "%s", what);
}

/* Returns 0 if the operator has accepted the damage. */
static int note_damage(struct collection_restore *r)
{
    r->volume->is_damaged = true;
    return accepts_loss(r) ? 0 : reject_loss(r, "it is damaged in the backup, and can only be restored as it is");
}

/* Reads the whole volume in the backup. */
static bool finds_damage(const struct collection_restore *r)
{
    struct backup_copy copy = {0};

    return backup_reader_copy_volume(r->w->run->reader, r->volume->id, &copy) != 0 || copy.is_damaged;
}

/* ---- the leader ---- */

static bool says(const struct collection_restore *r, const char *state)
{
    return strcmp(r->state, state) == 0;
}

static bool says_present(const struct collection_restore *r)
{
    return r->server[0] != '\0' && !says(r, "absent");
}

/* Asks about the present volume.  Without one, it reserves the ids. */
static int ask_leader(struct collection_restore *r)
{
    const struct restore_run *run = r->w->run;
    struct admin_target target = admin_target("/vol/restore");

    admin_target_text(&target, "collection", run->options->collection);
    admin_target_number(&target, "keyCeiling", r->ids.key_high_water);
    admin_target_number(&target, "maxVolumeId", r->ids.max_volume_id);
    admin_target_flag(&target, "apply", !run->options->dry_run);
    if (r->volume != NULL) {
        admin_target_number(&target, "volumeId", r->volume->id);
        admin_target_text(&target, "replication", r->volume->replication);
        admin_target_flag(&target, "accept", run->files->accept);
        admin_target_flag(&target, "acceptLoss", accepts_loss(r) && !r->volume->is_sent);
    }
    json_t *response = admin_post(&r->admin, &target);
    if (response == NULL && r->admin.http_status == 409)
        return worker_reject(r->w, "%s", r->admin.error);
    if (response == NULL)
        return worker_fail(r->w, "%s", r->admin.error);
    snprintf(r->state, sizeof r->state, "%s", survey_text(response, "State"));
    snprintf(r->server, sizeof r->server, "%s", survey_text(response, "Server"));
    json_decref(response);
    return says(r, "gateways") ? reject_gateways(r->w) : 0;
}

/* The needles of S3 had no mark before release 0.3.0, but the journals name their collection. */
static bool is_content_of_saved_journals(const struct restore_run *run)
{
    struct saved_journals saved;
    bool result = false;

    if (saved_journals_of_reader(run->reader, &saved) != 0)
        return false;
    for (uint32_t i = 0; i < saved.count; i++)
        result |= collection_has_base(run->address, saved.roots[i].content_collection);
    saved_journals_release(&saved);
    return result;
}

/* The lost cluster may have assigned more ids than its backup knows, so another one skips them as after a lost log. */
static int reserve_ids(struct collection_restore *r)
{
    const char *cluster_id = survey_text(r->servers.master.status, "TopologyId");

    r->ids = (struct fsm_ids){.key_high_water = r->backup.key_ceiling, .max_volume_id = (uint32_t)r->backup.max_volume_id};
    r->is_foreign = !uuid_continues(cluster_id, r->backup.cluster_id);
    if (r->is_foreign && is_content_of_saved_journals(r->w->run))
        return reject_gateways(r->w);
    if (r->is_foreign)
        safety_margin_skip(&r->ids);
    return ask_leader(r);
}

/* The server that the leader has named. */
static int find_server(const struct collection_restore *r, struct addr *out)
{
    for (const struct trash_server *s = r->servers.servers; s != NULL; s = s->next) {
        *out = s->addr;
        if (strcmp(s->url, r->server) == 0)
            return 0;
    }
    return worker_reject(r->w, "%s has come online during the restore: run the command again", r->server);
}

/* ---- a volume that exists ---- */

static int take_page(void *arg, const ProtobufCMessage *message)
{
    struct collection_restore *r = arg;
    const DfsPb__FileListPage *page = (const DfsPb__FileListPage *)message;

    for (size_t i = 0; i < page->n_files; i++) {
        const DfsPb__ListedFile *f = page->files[i];
        struct saved_blob *b = bsearch(&f->key, r->blobs, r->blob_count, sizeof *b, order_by_u64);

        if (b == NULL || b->cookie != f->cookie)
            continue;
        bool is_same_write = b->written_ns != 0 && f->written_ns == b->written_ns; /* needles of version 2 have no time */

        b->state = f->size != b->bytes ? DIFFERENT : is_same_write ? SAME : REWRITTEN;
    }
    r->is_list_complete = page->end == DFS_PB__FILE_LIST_PAGE__END__COMPLETE;
    return 0;
}

static void count_blob(struct collection_restore *r, const struct saved_blob *b)
{
    struct restore_run *run = r->w->run;
    struct fid fid = {r->volume->id, b->cookie, b->key};
    char text[FID_TEXT_MAX];

    if (b->state == SAME || (b->state == REWRITTEN && restore_blob_is_same(r->w, &fid))) {
        run->present++;
    } else if (b->state != EXPIRING && (run->kept++ < NAMED_MAX || run->options->dry_run)) {
        fid_format(&fid, text);
        tool_complain(RESTORE_TOOL, "%s %s", text,
                      b->state == MISSING ? "is gone from a volume that exists, and stays deleted" : "differs from the backup");
    }
}

/* Another cluster numbers its volumes by itself, so there only a common blob shows that this is the saved volume. */
static int compare_volume(struct collection_restore *r)
{
    DfsPb__FileListRequest q = DFS_PB__FILE_LIST_REQUEST__INIT;
    struct addr server;
    struct grpc_sync_call call = {
        .to = &server, .path = "/dfs_pb.Files/List", .request = &q.base, .response_type = &dfs_pb__file_list_page__descriptor};
    bool is_saved_volume = !r->is_foreign;
    int rc = find_server(r, &server);

    if (rc != 0)
        return rc;
    q.volume_id = r->volume->id;
    if (grpc_caller_each(r->servers.caller, &call, take_page, r) != 0) {
        worker_set_cause(r->w, "cannot list it on %s: %s", r->server, call.why);
        return DFS_EAGAIN;
    }
    if (!r->is_list_complete)
        return worker_reject(r->w, "its replica on %s has a corrupt record: run `dfs scrub`", r->server);
    for (size_t i = 0; i < r->blob_count; i++)
        is_saved_volume |= r->blobs[i].state >= REWRITTEN;
    if (!is_saved_volume)
        return reject_taken(r);
    for (size_t i = 0; i < r->blob_count; i++)
        count_blob(r, &r->blobs[i]);
    r->volume->is_damaged |= finds_damage(r); /* an earlier restore may have brought it as it is, which no listing shows */
    return 0;
}

/* ---- a volume that is missing ---- */

static bool is_still_absent(void *r)
{
    return ask_leader(r) == 0 && says(r, "absent");
}

static int send_volume(struct collection_restore *r)
{
    struct volume_send s = {.loop = sync_client_objects(r->servers.client)->loop,
                            .reader = r->w->run->reader,
                            .volume_id = r->volume->id,
                            .collection = r->volume->collection,
                            .timeout_ms = r->w->run->options->timeout_ms,
                            .accepts_damage = r->volume->is_damaged,
                            .may_mount = is_still_absent,
                            .arg = r};
    char url[ADDR_TEXT_MAX];
    int rc = find_server(r, &s.to);

    if (rc != 0)
        return rc;
    rc = volume_send(&s);
    r->volume->is_sent = rc == 0;
    if (rc == 0)
        return DFS_EAGAIN;
    if (rc == DFS_ECORRUPT && !s.accepts_damage)
        return rc;
    addr_format(&s.to, url);
    worker_set_cause(r->w, "cannot send it to %s: %s", url,
                     rc == DFS_EUNSUPPORTED ? "that runs an older version of dfs, or SeaweedFS: upgrade it" : s.why);
    return rc == DFS_EEXIST || rc == DFS_EUNAVAILABLE || rc == DFS_ETIMEOUT ? DFS_EAGAIN : DFS_EIO;
}

static int count_restored(struct collection_restore *r)
{
    struct restore_run *run = r->w->run;

    run->restored += r->blob_count;
    run->bytes += r->blob_bytes;
    printf("%s %s with %s\n", run->options->dry_run ? "would restore" : "restored", r->w->name, phrase_files(r->blob_count).text);
    fflush(stdout);
    return 0;
}

/* A dry run only reads the volume.  Damage may show only at the server, so an accepted one takes a second attempt. */
static int bring_back(struct collection_restore *r)
{
    bool is_dry_run = r->w->run->options->dry_run;
    int rc = !is_dry_run ? send_volume(r) : finds_damage(r) ? DFS_ECORRUPT : 0;

    if (rc == DFS_ECORRUPT && (rc = note_damage(r)) == 0 && !is_dry_run)
        rc = send_volume(r);
    return rc == 0 ? count_restored(r) : rc;
}

/* Takes the step that the leader's response calls for.  DFS_EAGAIN: it must be asked again. */
static int take_step(struct collection_restore *r)
{
    const struct tool_options *o = r->w->run->options;
    struct saved_volume *v = r->volume;

    if (says_present(r)) {
        int rc = v->is_sent ? count_restored(r) : compare_volume(r);

        v->lacks_replicas = rc == 0 && !says(r, "complete") && !o->dry_run;
        return rc;
    }
    if (says(r, "taken") || v->has_other_in_trash)
        return reject_taken(r);
    if (v->is_sent || !(says(r, "lost") || says(r, "emptied") || (says(r, "absent") && !v->is_served)))
        return worker_set_cause(r->w, "the masters do not list it yet: see `dfs status`"), DFS_EAGAIN;
    if (says(r, "lost"))
        return reject_loss(r, "the cluster has it, but no server serves it. If its disk may return, mount that first");
    if (says(r, "emptied"))
        return worker_reject(r->w, "all its blobs were deleted before it left the cluster. To restore them anyway, add -accept");
    if (v->is_in_trash)
        return worker_reject(r->w, "it is in the trash, which may have a newer state. Purge it, or restore it from there: %s",
                             advice_command("dfs undo -master %s -collection %s", o->server, v->collection).text);
    return bring_back(r);
}

static void add_blob(void *arg, uint32_t, const struct needle *n)
{
    struct collection_restore *r = arg;
    uint8_t version = n->append_at_ns != 0 ? NEEDLE_V3 : NEEDLE_V2;
    uint64_t now_s = clock_wall_s();

    r->has_gateway_data |= restore_needle_is_of_gateway(n);
    if (needle_expired(version, n, now_s))
        return;
    r->lacks_memory |= !ARRAY_RESERVE(r->blobs, r->blob_cap, r->blob_count + 1);
    if (r->lacks_memory)
        return;
    r->blobs[r->blob_count++] = (struct saved_blob){n->key,
                                                    n->append_at_ns,
                                                    n->cookie,
                                                    n->data_bytes,
                                                    needle_expired(version, n, now_s + EXPIRES_IN_S) ? EXPIRING : MISSING,
                                                    (n->flags & NEEDLE_CHUNK_MANIFEST) != 0};
    r->blob_bytes += n->data_bytes;
}

/* The running cluster may not have named its gateways' collections yet, or may call them otherwise, so the content decides too. */
static bool holds_journal(const struct collection_restore *r)
{
    struct fid fid = {r->volume->id, r->blobs[0].cookie, r->blobs[0].key};
    struct backup_record record = {0};
    struct journal_header header;
    struct bytes payload;
    bool result = r->is_foreign && backup_reader_read(r->w->run->reader, &fid, BACKUP_WRITTEN_ONCE, &record) == 0 &&
                  journal_header_decode(record.data, &header, &payload) == 0;

    free(record.memory);
    return result;
}

static int read_blobs(struct collection_restore *r)
{
    struct backup_reader *reader = r->w->run->reader;
    struct superblock superblock;
    int rc = backup_reader_superblock(reader, r->volume->id, &superblock);

    if (rc == 0) {
        replica_placement_format(superblock.placement, r->volume->replication);
        rc = backup_reader_each_needle(reader, r->volume->id, add_blob, r);
    }
    if (r->lacks_memory)
        return worker_fail(r->w, "out of memory");
    if ((r->is_foreign && r->has_gateway_data) || (r->blob_count > 0 && holds_journal(r)))
        return reject_gateways(r->w);
    if (r->blob_count == 0 && (rc != 0 || finds_damage(r)))
        return worker_reject(r->w, "cannot read it in the backup: %s", dfs_err_text(rc ?: DFS_ECORRUPT));
    if (r->blob_count > 0)
        qsort(r->blobs, r->blob_count, sizeof *r->blobs, order_by_u64);
    return rc != 0 ? note_damage(r) : 0;
}

static int take_steps(struct collection_restore *r)
{
    for (uint64_t waited_ms = 0;;) {
        uint64_t began_ms = clock_mono_ms();
        bool was_sent = r->volume->is_sent;
        int rc = ask_leader(r);

        if (rc == 0)
            rc = take_step(r);
        if (rc != DFS_EAGAIN || (waited_ms >= r->w->run->options->timeout_ms && was_sent == r->volume->is_sent))
            return rc;
        clock_sleep_ms(POLL_MS);
        waited_ms = was_sent == r->volume->is_sent ? waited_ms + clock_mono_ms() - began_ms : 0;
    }
}

/* A client may have put the chunks of a blob into other collections, which are not restored with it. */
static int check_chunks(struct collection_restore *r, const struct saved_blob *b)
{
    struct fid fid = {r->volume->id, b->cookie, b->key};
    char text[FID_TEXT_MAX], chunk_text[FID_TEXT_MAX];
    struct manifest m;
    int rc = restore_read_manifest(r->w, &fid, &m);

    if (rc != 0)
        return rc;
    for (const struct manifest_chunk *c = m.chunks; c < m.chunks + m.count && rc == 0; c++) {
        if (c->bytes == 0 || bsearch(&c->fid.volume_id, r->volumes, r->count, sizeof *r->volumes, order_by_u32) != NULL ||
            worker_can_read(r->w, &c->fid))
            continue;
        fid_format(&fid, text);
        fid_format(&c->fid, chunk_text);
        rc = worker_reject(r->w, "%s lacks its chunk %s, which is outside this collection: restore that too", text, chunk_text);
    }
    manifest_release(&m);
    return rc;
}

static int restore_volume(struct collection_restore *r)
{
    int rc = read_blobs(r);

    if (rc == 0 && r->blob_count > 0)
        rc = take_steps(r);
    for (const struct saved_blob *b = r->blobs; b < r->blobs + r->blob_count && rc == 0; b++)
        worker_report(r->w, b->is_manifest && b->state != EXPIRING ? check_chunks(r, b) : 0);
    if (rc == 0 && r->volume->is_damaged)
        return worker_reject(r->w, "it is damaged in the backup, so if it is restored as it is, blobs are missing or corrupt. "
                                   "`dfs scrub` names the corrupt ones");
    return rc;
}

/* ---- the collection ---- */

static void select_volume(struct collection_restore *r, struct saved_volume *v)
{
    r->volume = v;
    r->blob_count = r->blob_bytes = 0;
    r->w->cause[0] = '\0';
    worker_set_name(r->w, "volume %u", v->id);
}

static int check_replicas(struct collection_restore *r, bool is_overdue)
{
    const struct tool_options *o = r->w->run->options;
    int rc = ask_leader(r);

    if (rc != 0 || says(r, "complete"))
        return rc;
    if (says(r, "lacks-servers"))
        return worker_reject(r->w, "it can be read, but its replication %s needs more servers. Add them, or run: %s",
                             r->volume->replication,
                             advice_command("dfs collection set -master %s -replication 000 %s", o->server, o->collection).text);
    return is_overdue ? worker_reject(r->w, "repair has not created all its replicas: `dfs status` says why") : DFS_EAGAIN;
}

/* The planner limits its transfers, so a volume may wait for as long as another one makes progress. */
static void await_replicas(struct collection_restore *r)
{
    uint64_t progress_ms = clock_mono_ms();

    for (bool waits = true; waits;) {
        waits = false;
        for (struct saved_volume *v = r->volumes; v < r->volumes + r->count && !r->w->run->is_stopped; v++) {
            if (!v->lacks_replicas)
                continue;
            select_volume(r, v);
            int rc = check_replicas(r, clock_mono_ms() > progress_ms + r->w->run->options->timeout_ms);
            if (rc == 0 || says(r, "backfilling"))
                progress_ms = clock_mono_ms();
            v->lacks_replicas = rc == DFS_EAGAIN;
            waits |= v->lacks_replicas;
            worker_report(r->w, v->lacks_replicas ? 0 : rc);
        }
        clock_sleep_ms(waits ? POLL_MS : 0);
    }
}

static void note_holdings(struct trash_client *servers, struct holdings volume)
{
    struct collection_restore *r = CONTAINER_OF(servers, struct collection_restore, servers);

    for (struct saved_volume *v = r->volumes; v < r->volumes + r->count; v++) {
        if (v->id != volume.first->volume_id)
            continue;
        HOLDINGS_EACH (h, volume) {
            v->is_served |= h->served;
            v->is_in_trash |= h->dropped_ns != 0;
            v->has_other_in_trash |= h->dropped_ns != 0 && strcmp(h->collection, v->collection) != 0;
        }
    }
}

static void advise(const struct collection_restore *r)
{
    char names[1024];

    if (r->w->run->kept != 0)
        tool_complain(RESTORE_TOOL, "no blob was changed in the volumes that exist, and -dryRun names all that differ. To restore "
                                    "one, give its id and -overwrite instead of -collection");
    volume_choice_format(r->losses, r->loss_count, names, sizeof names);
    if (r->loss_count > 0)
        tool_complain(RESTORE_TOOL, "to restore these volumes as the backup has them, and give up the rest, add: -acceptLoss %s",
                      names);
}

static int restore_volumes(struct collection_restore *r)
{
    int rc = reserve_ids(r);

    if (rc != 0)
        return rc;
    trash_each_chosen(&r->servers, note_holdings);
    for (struct saved_volume *v = r->volumes; v < r->volumes + r->count && !r->w->run->is_stopped; v++) {
        select_volume(r, v);
        worker_report(r->w, restore_volume(r));
    }
    await_replicas(r);
    advise(r);
    return 0;
}

static void add_volume(void *arg, uint32_t id, const char *collection, uint64_t)
{
    struct collection_restore *r = arg;

    if (!collection_name_is(bytes_str(r->w->run->address), collection))
        return;
    r->lacks_memory |= !ARRAY_RESERVE(r->volumes, r->cap, r->count + 1);
    if (!r->lacks_memory)
        r->volumes[r->count++] = (struct saved_volume){.id = id, .collection = collection};
}

static int list_volumes(struct collection_restore *r)
{
    const struct restore_run *run = r->w->run;
    struct advice_command list = advice_command("dfs backup -list %s", r->backup.dir);
    size_t elsewhere = backup_reader_count_unused(run->reader, run->address);

    backup_reader_each_volume(run->reader, add_volume, r);
    r->losses = calloc(r->count + 1, sizeof *r->losses);
    if (r->lacks_memory || r->losses == NULL)
        return worker_fail(r->w, "out of memory");
    if (r->count == 0 && elsewhere == 0)
        return worker_fail(r->w, "the backup does not have it. This lists its volumes: %s",
                           advice_command("dfs restore -list %s", r->backup.dir).text);
    if (r->count == 0)
        return worker_fail(r->w, "this recovery point does not have it. Choose another with -at: %s", list.text);
    if (elsewhere > 0 && run->files->at[0] == '\0')
        tool_complain(RESTORE_TOOL, "warning: only earlier recovery points have %s of this collection. Choose one with -at: %s",
                      phrase_count(elsewhere, "further volume", "further volumes").text, list.text);
    if (r->backup.lost_volumes > 0)
        worker_report(r->w, worker_reject(r->w, "the backup has lost the files of %s, which may belong to it",
                                          phrase_count(r->backup.lost_volumes, "volume", "volumes").text));
    return 0;
}

static int call_cluster(struct collection_restore *r)
{
    struct tool_options options = *r->w->run->options;

    options.collection = ""; /* the trash of another collection may have one of the ids */
    r->servers = (struct trash_client){.tool = RESTORE_TOOL, .o = &options};
    bool is_open = trash_client_open(&r->servers, 0, NULL, false) && r->servers.status == 0 &&
                   admin_open(&r->admin, RESTORE_TOOL, &options) == 0;
    r->admin.is_quiet = true;
    int rc = is_open ? restore_volumes(r) : worker_fail(r->w, "nothing is restored");
    if (is_open)
        admin_close(&r->admin);
    trash_client_close(&r->servers);
    return rc;
}

static int restore(struct worker *w)
{
    struct collection_restore r = {.w = w, .backup = backup_reader_summary(w->run->reader)};

    worker_set_name(w, "collection '%s'", w->run->address);
    int rc = list_volumes(&r);
    if (rc == 0)
        rc = call_cluster(&r);
    free(r.volumes);
    free(r.losses);
    free(r.blobs);
    return rc;
}

const struct restore_kind restore_collection = {.service = FS_SERVICE, .one = "file", .many = "files", .restore = restore};
