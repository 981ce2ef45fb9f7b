/* `dfs undo`: chooses among the versions that the replicas keep, and has one replica write the chosen version again. */
#include "cli/undo/undo.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/undo/dropped.h"
#include "cli/undo/since.h"
#include "cli/undo/trash_client.h"
#include "cli/undo/undo_json.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/system_clock.h"
#include "net/text/reporter.h"

#define POLLS_IN_A_DROP 20
#define REJECTED_S 60u
#define REJECTED_PAUSE_MS 500u

struct undoing {
    struct trash_client trash_client;
    uint64_t since_ns; /* 0: undo the last change of each file */
    uint64_t began_ns; /* Unix time, just after the servers have told theirs */
    uint64_t files, volumes;
    uint64_t doubtful, doubtful_since_ns; /* what -since may have missed, and the time that would include it */
    bool waited_in_vain;
    bool met_drop; /* while a drop is in progress, the masters accept no volume of that collection */
};

static struct undoing *undoing_of(struct trash_client *client)
{
    return CONTAINER_OF(client, struct undoing, trash_client);
}

/* ---- servers that date by an earlier time ---- */

/* Translates a -since that lies in the future of the volume's servers to their time.  Any other stays as it is. */
static uint64_t servers_since_ns(const struct undoing *u, struct holdings volume)
{
    uint64_t age_ns = u->began_ns - min_u64(u->began_ns, u->since_ns);
    uint64_t since_ns = u->since_ns;

    HOLDINGS_EACH(h, volume) {
        uint64_t time_ns = h->deletion_time_ns;

        if (time_ns > age_ns && time_ns < u->since_ns && !clocks_agree(time_ns, u->began_ns))
            since_ns = min_u64(since_ns, time_ns - age_ns);
    }
    return since_ns;
}

/* It is not restored, because it may as well have been deleted before the clock jumped. */
static void note_doubtful(struct undoing *u, uint64_t since_ns)
{
    if (u->doubtful == 0 || since_ns < u->doubtful_since_ns)
        u->doubtful_since_ns = since_ns;
    u->doubtful++;
}

static void report_doubtful(struct undoing *u)
{
    uint64_t since_s = u->doubtful_since_ns / NS_PER_S;

    if (u->doubtful == 0)
        return;
    TRASH_FAIL(&u->trash_client,
               "-since may have missed %s, because a clock has jumped or is wrong. By the servers' earlier time it "
               "means %s; to restore from then on, use -since=@%" PRIu64,
               phrase_count(u->doubtful, "file or volume", "files or volumes").text, phrase_time(since_s).text,
               since_s);
}

/* ---- files ---- */

struct choice {
    const struct file_version *live, *dead;
};

static bool same_content(const struct file_version *a, const struct file_version *b)
{
    return a != NULL && b != NULL && a->cookie == b->cookie && a->size == b->size && a->checksum == b->checksum;
}

/* Chooses among the versions of one key: the first that has died since since_ns or, without a time, the last that differs from the
 * live one.  Only the first entry of each write counts, so one replica's record that the write was rejected is enough.  `named` may
 * be NULL. */
static struct choice choose(struct version_list versions, const struct file_version *named, uint64_t since_ns)
{
    struct choice c = {NULL, NULL};

    for (size_t i = 0; i < versions.count; i++)
        if (versions.v[i].kind == VERSION_LIVE)
            c.live = &versions.v[i];
    for (size_t i = 0; i < versions.count; i++) {
        const struct file_version *file = &versions.v[i];

        if (file->kind != VERSION_DEAD || (i > 0 && file[-1].written_ns == file->written_ns) ||
            (named != NULL && named->cookie != file->cookie))
            continue;
        if (since_ns != 0 ? c.dead == NULL && file->died_ns >= since_ns : !same_content(file, c.live))
            c.dead = file;
    }
    return c;
}

/* Whether the live version has a content that the file had lost before.  A record does not say that an undo has written it, so
 * this stands for that.  A write that only repeats the one before it has lost nothing. */
static bool has_returned(struct version_list versions, const struct file_version *live)
{
    const struct file_version *kept = NULL; /* the last version with that content */

    for (const struct file_version *file = versions.v; file <= live; file++) {
        if (file->kind == VERSION_ROLLED_BACK || (file > versions.v && file[-1].written_ns == file->written_ns))
            continue;
        if (kept != NULL && (!same_content(file, live) || kept->died_ns < file->written_ns))
            return true;
        if (same_content(file, live))
            kept = file;
    }
    return false;
}

/* A replica that is silent for a second causes writes to be rejected.  This waits for it. */
static int rewrite_version(struct trash_client *client, struct holdings volume, struct choice c)
{
    DfsPb__TrashRequest q = {.time_ns = c.live != NULL ? c.live->written_ns : 0};
    uint64_t until_ms = clock_mono_ms() + REJECTED_S * 1000;

    for (bool first = true;; first = false) {
        int rc = trash_call_version(client, volume, TRASH_SERVICE "Restore", q, c.dead, NULL);

        if (rc != DFS_EBUSY || undoing_of(client)->waited_in_vain)
            return rc;
        if (first)
            fprintf(stderr, "dfs undo: %s; trying again for %u s\n", client->why, REJECTED_S);
        undoing_of(client)->waited_in_vain = clock_mono_ms() >= until_ms;
        clock_sleep_ms(REJECTED_PAUSE_MS);
    }
}

static bool restore(struct trash_client *client, struct holdings volume, struct choice c)
{
    if (client->o->dry_run || rewrite_version(client, volume, c) == 0)
        return true;
    TRASH_FAIL(client, "cannot restore %s: %s", trash_fid(volume, c.dead).text, client->why);
    return false;
}

static void undo_chunks(struct trash_client *client, struct holdings volume, const struct version_list *chunks)
{
    struct version_list all = {0};
    bool ok = trash_list_versions(client, volume, (DfsPb__TrashRequest){0}, chunks, &all);

    for (size_t i = 0; i < chunks->count && ok; i++) {
        struct choice c = choose(version_list_of_key(&all, chunks->v[i].key), &chunks->v[i], 0);

        if (c.live == NULL && c.dead == NULL)
            TRASH_FAIL(client, "the chunk %s is no longer kept", trash_fid(volume, &chunks->v[i]).text);
        ok = c.live != NULL || (c.dead != NULL && restore(client, volume, c));
    }
    free(all.v);
}

/* A manifest is restored after its chunks, or not at all. */
static bool restore_chunks(struct trash_client *client, struct holdings volume, const struct file_version *dead)
{
    struct fid_list chunks = {0};
    int before = client->status,
        rc = trash_call_version(client, volume, TRASH_SERVICE "Chunks", (DfsPb__TrashRequest){0}, dead, &chunks);

    client->status = 0;
    if (rc == 0)
        trash_each_volume_of(client, chunks, undo_chunks);
    free(chunks.v);
    bool ok = rc == 0 && client->status == 0;
    client->status = before;
    if (!ok)
        TRASH_FAIL(client, "cannot restore %s: %s", trash_fid(volume, dead).text,
                   rc != 0 ? client->why : "a chunk of it is missing");
    return ok;
}

static void undo_file(struct trash_client *client, struct holdings volume, struct choice c)
{
    if (c.dead == NULL || same_content(c.dead, c.live) || !restore_chunks(client, volume, c.dead) || !restore(client, volume, c))
        return;
    undoing_of(client)->files++;
    if (undo_json_print(client->o, &(struct undone){.kind = "blob",
                                               .name = bytes_str(trash_fid(volume, c.dead).text),
                                               .lost_s = c.dead->died_ns / NS_PER_S}))
        return;
    printf("%s %s as written at %s", trash_fid(volume, c.dead).text, client->o->dry_run ? "would be restored" : "is restored",
           phrase_time(c.dead->written_ns / NS_PER_S).text);
    if (c.live != NULL)
        printf(", in place of the version of %s.\n", phrase_time(c.live->written_ns / NS_PER_S).text);
    else
        printf("; it was deleted at %s.\n", phrase_time(c.dead->died_ns / NS_PER_S).text);
}

static void undo_named(struct trash_client *client, struct holdings volume, const struct version_list *files)
{
    struct version_list all = {0};
    bool listed = trash_list_versions(client, volume, (DfsPb__TrashRequest){0}, files, &all);

    for (size_t i = 0; i < files->count && listed; i++) {
        struct version_list versions = version_list_of_key(&all, files->v[i].key);
        struct choice c = choose(versions, &files->v[i], undoing_of(client)->since_ns);
        bool is_live = c.live != NULL && c.live->cookie == files->v[i].cookie;

        if (undoing_of(client)->since_ns == 0 && is_live && has_returned(versions, c.live)) {
            tool_say(client->o,
                     "%s is left as it is, because it has got an earlier content back at %s, as from an undo. To go further "
                     "back, or to revert that, add -since.\n",
                     trash_fid(volume, c.live).text, phrase_time(c.live->written_ns / NS_PER_S).text);
            continue;
        }
        if (c.dead == NULL)
            TRASH_FAIL(client, "%s: %s", trash_fid(volume, &files->v[i]).text,
                       is_live
                           ? "the file exists, and no such earlier version is kept"
                           : "no such version is kept: the id is wrong, or it expired, was purged, or was removed to free space");
        undo_file(client, volume, c);
    }
    free(all.v);
}

/* Versions of every age are listed: a replica that was offline dates a deletion too late, and only its peer has the right time. */
static void undo_recent(struct trash_client *client, struct holdings volume)
{
    struct undoing *u = undoing_of(client);
    uint64_t earlier_ns = servers_since_ns(u, volume);
    struct version_list all = {0};
    bool listed = trash_list_versions(client, volume, (DfsPb__TrashRequest){0}, NULL, &all);

    for (size_t i = 0; i < all.count && listed;) {
        struct version_list versions = version_list_of_key(&all, all.v[i].key);
        struct choice chosen = choose(versions, NULL, u->since_ns);
        struct choice earlier = choose(versions, NULL, earlier_ns);

        if (earlier.dead != chosen.dead && !same_content(earlier.dead, earlier.live))
            note_doubtful(u, earlier_ns);
        undo_file(client, volume, chosen);
        i += versions.count;
    }
    free(all.v);
}

/* ---- dropped volumes ---- */

static void report_volume(const struct tool_options *o, const struct holding *dropped, uint32_t replicas)
{
    uint64_t dropped_s = dropped->dropped_ns / NS_PER_S;
    char id[16];

    snprintf(id, sizeof id, "%" PRIu32, dropped->volume_id);
    if (undo_json_print(o, &(struct undone){.kind = "volume", .name = bytes_str(id), .lost_s = dropped_s}))
        return;
    printf("Volume %s %s with %s in %s; it was dropped at %s.\n", id, o->dry_run ? "would be restored" : "is restored",
           phrase_count(dropped->files, "file", "files").text, phrase_count(replicas, "replica", "replicas").text,
           phrase_time(dropped_s).text);
}

/* Returns whether the volume is served now. */
static bool undo_drop(struct trash_client *client, struct holdings volume, const struct holding *best)
{
    uint32_t id = best->volume_id;
    uint32_t replicas = dropped_restore(client, volume, best);

    if (replicas == 0)
        return false;
    undoing_of(client)->volumes++;
    report_volume(client->o, best, replicas);
    if (!client->o->dry_run)
        dropped_await_set(client, id, undoing_of(client)->met_drop ? POLLS_IN_A_DROP : DROPPED_SET_POLLS);
    return !client->o->dry_run;
}

static void undo_volume(struct trash_client *client, struct holdings volume)
{
    uint64_t since_ns = undoing_of(client)->since_ns;
    uint64_t earlier_ns = servers_since_ns(undoing_of(client), volume);
    const struct holding *best = dropped_best(volume);
    bool served = false, by_dfs = false, is_s3 = false;

    HOLDINGS_EACH(h, volume) {
        served |= h->served;
        is_s3 |= h->is_s3;
        by_dfs |= h->served && !h->legacy;
    }
    if (is_s3 && client->o->collection[0] == '\0') /* no object refers to its dead needles */
        return;
    if (is_s3 && !served && best != NULL) { /* `dfs s3 check -repair` would delete its files as orphans */
        TRASH_FAIL(client, "volume %u is not restored, because a gateway now uses the name of its collection",
                   volume.first->volume_id);
        return;
    }
    if (by_dfs && dropped_lacks_set(client, volume.first->volume_id)) {
        undoing_of(client)->met_drop = true;
        TRASH_FAIL(client, "volume %u is still being dropped, or is rejected by the masters: run this again",
                   volume.first->volume_id);
        return;
    }
    if (!served && best != NULL && best->dropped_ns >= since_ns)
        served = undo_drop(client, volume, best);
    else if (!served && best != NULL && best->dropped_ns >= earlier_ns)
        note_doubtful(undoing_of(client), earlier_ns);
    if (served && since_ns != 0)
        undo_recent(client, volume);
}

/* ---- the command ---- */

static void run(struct undoing *u)
{
    struct trash_client *client = &u->trash_client;

    u->began_ns = clock_wall_ns();
    if (u->since_ns != 0)
        tool_say(client->o, "Looking for what was deleted or overwritten since %s.\n", phrase_time(u->since_ns / NS_PER_S).text);
    if (client->named.count > 0)
        trash_each_volume_of(client, client->named, undo_named);
    else if (!trash_each_chosen(client, undo_volume) && client->o->collection[0] != '\0')
        TRASH_FAIL(client, "no online server has any volume of the collection '%.100s'", client->o->collection);
    else if (u->since_ns == 0 && u->volumes == 0 && client->status == 0)
        TRASH_FAIL(client, "no dropped volume of '%.100s' is kept; for its deleted files, add -since", client->o->collection);
    else
        tool_say(client->o, "%s and %s %s.\n", phrase_count(u->volumes, "volume", "volumes").text,
                 phrase_count(u->files, "single file", "single files").text,
                 client->o->dry_run ? "would be restored" : "were restored");
    if (client->named.count == 0 && client->status == 0 && u->volumes + u->files == 0)
        tool_say(client->o, "No blob is left to restore since then, so check the time. The trash keeps blobs for -undoDays, or for "
                       "less when space is short. Objects and files need an address such as s3://BUCKET or fs://NAME.\n");
    report_doubtful(u);
}

int tool_undo(const struct tool_options *o, int argc, char **argv)
{
    struct undoing u = {.trash_client = {.tool = "undo", .o = o}};
    time_t since = 0;

    if (o->since[0] != '\0' && since_parse(o->since, (time_t)clock_wall_s(), &since) != 0)
        return tool_usage("undo", SINCE_USAGE);
    if (argc > 0 ? o->collection[0] != '\0' : o->collection[0] == '\0' && since == 0)
        return tool_usage("undo", "name either file ids or a -collection, or a time with -since");
    u.since_ns = (uint64_t)since * NS_PER_S;
    if (trash_client_open(&u.trash_client, argc, argv, argc == 0))
        run(&u);
    return trash_client_close(&u.trash_client);
}
