/* `dfs purge`: makes every server remove what `dfs undo` could restore. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/undo/purge_shards.h"
#include "cli/undo/trash_client.h"
#include "cli/undo/undo.h"
#include "gateway/tools/journal/journal_admin.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/collection_role.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define QUIET_SLACK_S 2u /* a restarted server knows the time of a write only to the second */

struct purging {
    struct trash_client trash_client;
    struct fid_list chunks, live_chunks; /* of past versions; those of them that still exist */
    bool at_chunks, has_gateway_data;
    bool leaves_content; /* something that was named is current, or unknown */
    const struct purge_choice *choice;
    uint32_t erased_count; /* of the volumes of that choice */
};

/* If a volume has no complete replica, a quarantined one may be all that is left of it. */
static bool is_complete_or_dropped(struct trash_client *client, struct holdings volume)
{
    HOLDINGS_EACH(h, volume)
        if (h->member || h->legacy)
            return true;
    json_t *set = trash_replica_set(client, volume.first->volume_id);
    bool wanted = json_array_size(json_object_get(set, "Sets")) > 0;
    json_decref(set);
    return !wanted;
}

static bool purge_on(struct trash_client *client, const struct holding *h, const struct version_list *files,
                     struct shard_set_ids fresh)
{
    DfsPb__TrashRequest q = {.fresh_shard_sets = fresh.v, .n_fresh_shard_sets = fresh.count};

    if (h->legacy)
        TRASH_FAIL(client, "%s cannot purge: it runs another program; vacuum volume %u there", h->server->url, h->volume_id);
    else if (!client->o->dry_run && trash_call(client, h, TRASH_SERVICE "Purge", q, files, NULL, NULL) != 0)
        TRASH_FAIL(client, "not purged on %s", client->why);
    else
        return true;
    return false;
}

static const struct holding *holding_on(struct holdings volume, const struct trash_server *server)
{
    HOLDINGS_EACH(h, volume)
        if (h->server == server)
            return h;
    return NULL;
}

/* files: NULL for all.  Any server may have received shards or a replica since it was queried, or have an unfinished shard. */
static bool purge_everywhere(struct trash_client *client, struct holdings volume, const struct version_list *files)
{
    struct shard_set_ids fresh = {.count = 0};
    bool may_have_shards = purge_may_find_shards(client), done = true;

    if (may_have_shards && !purge_renew_shards(client, volume.first->volume_id, &fresh))
        return false;
    for (const struct trash_server *s = client->servers; s != NULL; s = s->next) {
        const struct holding *h = holding_on(volume, s), none = {.server = s, .volume_id = volume.first->volume_id};

        if (h != NULL || (may_have_shards && s->has_trash))
            done &= purge_on(client, h != NULL ? h : &none, files, fresh);
    }
    return done;
}

static const char *verb(const struct trash_client *client)
{
    return client->o->dry_run ? "would be purged" : client->status == 0 ? "purged" : "purged on the servers that responded";
}

/* A stale replica on a full disk is purged completely only when it has caught up, which may take the space of several volumes.  So
 * a first pass frees what it can on such replicas, and the second reports the errors. */
static void free_stale_replicas(struct trash_client *client, struct holdings volume)
{
    HOLDINGS_EACH(h, volume)
        if (h->served && !h->member && !h->legacy && is_complete_or_dropped(client, volume))
            (void)trash_call(client, h, TRASH_SERVICE "Purge", (DfsPb__TrashRequest){0}, NULL, NULL, NULL);
}

static bool purge_whole(struct trash_client *client, struct holdings volume)
{
    if (is_complete_or_dropped(client, volume))
        return purge_everywhere(client, volume, NULL);
    TRASH_FAIL(client, "volume %u has no complete replica at present, and is left unchanged", volume.first->volume_id);
    return false;
}

static void purge_volume(struct trash_client *client, struct holdings volume)
{
    CONTAINER_OF(client, struct purging, trash_client)->has_gateway_data |= client->o->purge_all || volume.first->is_s3;
    if (purge_whole(client, volume))
        printf("Volume %u: all blobs that were deleted, overwritten or dropped: %s.\n", volume.first->volume_id, verb(client));
}

/* Adds the chunks of the file's past versions, except those that its current version uses too.  That is the last of the list. */
static void add_chunks(struct trash_client *client, struct holdings volume, const struct file_version *file,
                       struct version_list versions, struct fid_list *chunks)
{
    struct fid_list current = {0};
    size_t kept = chunks->count;

    for (const struct file_version *version = versions.v; versions.count-- > 0; version++) {
        bool is_dead = version->kind == VERSION_DEAD;

        if (version->cookie != file->cookie ||
            !(is_dead || (version->kind == VERSION_LIVE && chunks->count > kept && current.count == 0)))
            continue;
        int rc = trash_call_version(client, volume, TRASH_SERVICE "Chunks", (DfsPb__TrashRequest){0}, version,
                                    is_dead ? chunks : &current);
        if (rc != 0 && rc != DFS_ECORRUPT)
            TRASH_FAIL(client, "cannot determine whether %s has chunks: %s", trash_fid(volume, version).text, client->why);
    }
    fid_list_sort(&current);
    for (size_t i = kept; i < chunks->count; i++)
        if (!fid_list_has(&current, &chunks->v[i]))
            chunks->v[kept++] = chunks->v[i];
    chunks->count = kept;
    free(current.v);
}

/* Whether the file must keep its past versions, because the next run finds a chunk that still exists through them. */
static bool is_held_back(struct purging *p, struct holdings volume, const struct file_version *file, struct version_list versions)
{
    struct fid_list chunks = {0};
    bool is_held = false;

    add_chunks(&p->trash_client, volume, file, versions, &chunks);
    for (size_t i = 0; i < chunks.count && !is_held; i++)
        if (fid_list_has(&p->live_chunks, &chunks.v[i]))
            is_held = tool_complain("purge", "%s is not purged yet, because a former chunk stays", trash_fid(volume, file).text);
    free(chunks.v);
    return is_held || p->trash_client.status != 0;
}

static void report_file(struct trash_client *client, struct holdings volume, const struct file_version *file,
                        struct version_list versions)
{
    uint64_t count = 0, last_ns = UINT64_MAX;
    bool live = false;

    for (size_t i = 0; i < versions.count; i++) {
        const struct file_version *version = &versions.v[i];

        if (version->cookie != file->cookie)
            continue;
        live |= version->kind == VERSION_LIVE;
        count += version->kind == VERSION_DEAD && version->written_ns != last_ns;
        last_ns = version->written_ns;
    }
    struct purging *purging = CONTAINER_OF(client, struct purging, trash_client);
    bool chunk = purging->at_chunks;
    const char *remark = "";
    if (live && chunk)
        remark = " It still exists, as after an overwrite: if no file needs it any more, `dfs rm` it and purge it.";
    else if (live)
        remark = " The file itself still exists: to remove it, `dfs rm` it and purge again.";
    else if (count == 0 && !chunk && !client->o->force)
        remark = " Nothing is kept under this id: it is gone already, or the id is wrong. To repeat a purge, add -force.";
    purging->leaves_content |= remark[0] != '\0';
    if (live && chunk)
        purging->live_chunks.v[purging->live_chunks.count++] = (struct fid){volume.first->volume_id, file->cookie, file->key};
    printf("%s%s: %s %s.%s\n", chunk ? "The chunk " : "", trash_fid(volume, file).text,
           phrase_count(count, "past version", "past versions").text, verb(client), remark);
}

/* It overwrites the list.  A purge also removes remnants, so it needs a complete replica, and a past version or -force. */
static void purge_files(struct trash_client *client, struct holdings volume, const struct version_list *files)
{
    struct purging *p = CONTAINER_OF(client, struct purging, trash_client);
    struct version_list all = {0}, chosen = {.v = files->v};
    bool is_ok = trash_list_versions(client, volume, (DfsPb__TrashRequest){.any_age = true}, files, &all);
    bool is_meant = p->at_chunks || client->o->force;

    for (const struct file_version *f = files->v; is_ok && f < files->v + files->count; f++) {
        struct version_list versions = version_list_of_key(&all, f->key);

        for (size_t i = 0; i < versions.count; i++)
            is_meant |= versions.v[i].kind == VERSION_DEAD && versions.v[i].cookie == f->cookie;
        if (p->at_chunks || p->live_chunks.count == 0 || !is_held_back(p, volume, f, versions))
            chosen.v[chosen.count++] = *f;
    }
    if (chosen.count != 0 && (!is_meant || purge_everywhere(client, volume, &chosen)))
        for (size_t i = 0; i < chosen.count; i++)
            report_file(client, volume, &chosen.v[i], version_list_of_key(&all, chosen.v[i].key));
    free(all.v);
}

static void find_chunks(struct trash_client *client, struct holdings volume, const struct version_list *files)
{
    struct fid_list *chunks = &CONTAINER_OF(client, struct purging, trash_client)->chunks;
    struct version_list all = {0};

    (void)trash_list_versions(client, volume, (DfsPb__TrashRequest){.any_age = true}, files, &all);
    for (size_t i = 0; i < files->count; i++)
        add_chunks(client, volume, &files->v[i], version_list_of_key(&all, files->v[i].key), chunks);
    free(all.v);
}

/* A manifest is kept until its chunks are purged everywhere, because the next run finds them through it. */
static void purge_named(struct purging *p)
{
    struct trash_client *client = &p->trash_client;
    int before = client->status;

    client->status = 0;
    trash_each_volume_of(client, client->named, find_chunks);
    p->live_chunks.v = calloc(p->chunks.count + 1, sizeof(struct fid));
    bool all_known = client->status == 0 && p->live_chunks.v != NULL;
    client->status |= before;
    p->at_chunks = true;
    if (all_known)
        trash_each_volume_of(client, p->chunks, purge_files);
    p->at_chunks = false;
    fid_list_sort(&p->live_chunks);
    if (all_known && (client->status == 0 || p->chunks.count == 0))
        trash_each_volume_of(client, client->named, purge_files);
    else
        TRASH_FAIL(client, "the files that were named are not purged yet");
    client->status |= p->leaves_content;
    free(p->chunks.v);
    free(p->live_chunks.v);
}

/* A vacuum may have left a clean replica, with the needles in the trash beside it. */
static bool is_chosen(const struct purge_choice *choice, struct holdings volume)
{
    uint64_t within_s = (clock_mono_ms() - choice->since_ms) / 1000 + QUIET_SLACK_S;
    bool has_changed = choice->since_ms == 0, has_dead = false, has_base = false;

    HOLDINGS_EACH (h, volume) {
        for (size_t i = 0; i < ARRAY_LEN(choice->bases); i++)
            has_base |= collection_has_base(h->collection, choice->bases[i]);
        has_changed |= h->served && h->quiet_s <= within_s;
        has_dead |= !h->is_clean;
    }
    return has_base && has_changed && has_dead;
}

static void purge_if_chosen(struct trash_client *client, struct holdings volume)
{
    struct purging *p = CONTAINER_OF(client, struct purging, trash_client);

    if (is_chosen(p->choice, volume))
        p->erased_count += purge_whole(client, volume);
}

int purge_chosen_volumes(const struct tool_options *o, const struct purge_choice *choice)
{
    struct tool_options without_prefix = *o;
    struct purging p = {.trash_client = {.tool = "purge", .o = &without_prefix}, .choice = choice};
    struct trash_client *client = &p.trash_client;

    without_prefix.is_prefix = false;
    if (trash_client_open(client, 0, NULL, true))
        (void)trash_each_chosen(client, purge_if_chosen);
    if (p.erased_count != 0)
        printf("The deleted content is erased from %s%s.\n", phrase_count(p.erased_count, "volume", "volumes").text,
               client->status == 0 ? "" : " on the servers that responded");
    return trash_client_close(client);
}

/* To a volume, what a gateway keeps is live, so this names the commands for each kind of journal that the cluster has. */
static void mention_gateways(const struct tool_options *o)
{
    const char *hints[] = {[JOURNAL_KIND_MAP] = "The trash of buckets stays. To erase it: dfs purge s3://BUCKET",
                           [JOURNAL_KIND_FS] = "The trash of file systems stays. To erase it: dfs purge fs://NAME",
                           [JOURNAL_KIND_DISK] = "Disks can keep old blocks. To erase them: dfs purge -force nbd://DISK"};
    struct journal_admin admin;
    struct journal_register *all = NULL;
    uint32_t count = 0;

    if (journal_admin_open(&admin, "purge", o->server, o->timeout_ms) != 0)
        return;
    (void)journal_admin_list(&admin, &all, &count);
    for (uint32_t i = 0; i < count; i++)
        if (all[i].kind < ARRAY_LEN(hints) && hints[all[i].kind] != NULL && puts(hints[all[i].kind]) != EOF)
            hints[all[i].kind] = NULL;
    free(all);
    journal_admin_close(&admin);
}

int tool_purge(const struct tool_options *o, int argc, char **argv)
{
    struct purging p = {.trash_client = {.tool = "purge", .o = o}};
    struct trash_client *client = &p.trash_client;

    if ((argc > 0) + (o->collection[0] != '\0') + o->purge_all != 1)
        return tool_usage("purge", "name one of these: file ids, a -collection, or -all");
    if (!trash_client_open(client, argc, argv, true))
        return trash_client_close(client);
    if (argc == 0 && !o->dry_run)
        (void)trash_each_chosen(client, free_stale_replicas);
    if (argc > 0)
        purge_named(&p);
    else if (!trash_each_chosen(client, purge_volume) && !o->purge_all && !o->force)
        TRASH_FAIL(client, "the collection is gone already, or its name is wrong. To repeat a purge, add -force");
    else if (client->count == 0)
        printf("No online server has anything to purge.\n");
    if (client->status == 0 && p.has_gateway_data)
        mention_gateways(o);
    return trash_client_close(client);
}
