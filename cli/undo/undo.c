/* `dfs undo`: chooses among the versions that the members have, and has one of them write it anew. */
#include "cli/undo/undo.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/undo/since.h"
#include "cli/undo/trash_client.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define NS_PER_S 1000000000ull
#define SET_LOOKS 300
#define LOOKS_IN_A_DROP 20
#define SET_PAUSE_MS 100u
#define REFUSED_S 60u
#define REFUSED_PAUSE_MS 500u
#define LEVEL_OF_SETS 2 /* from which on the masters have one for each volume of dfs */

struct undoing {
    struct trash_client trash_client;
    uint64_t since_ns; /* 0: the last change of each file */
    uint64_t files, volumes;
    bool waited_in_vain;
    bool met_drop; /* while one is under way the masters take in no volume of its collection */
};

static struct undoing *undoing_of(struct trash_client *a)
{
    return CONTAINER_OF(a, struct undoing, trash_client);
}

/* ---- files ---- */

struct choice {
    const struct file_version *live, *dead;
};

static bool same_content(const struct file_version *a, const struct file_version *b)
{
    return a != NULL && b != NULL && a->cookie == b->cookie && a->size == b->size && a->checksum == b->checksum;
}

/* Of the versions of one key: the first that has died since then, or without a time the last that differs from the live one.  Of
 * the rows of one write the first counts, so one member's word that it was refused is enough.  named may be NULL. */
static struct choice choose(struct version_list versions, const struct file_version *named, uint64_t since_ns)
{
    struct choice c = {NULL, NULL};

    for (size_t i = 0; i < versions.count; i++)
        if (versions.v[i].kind == VERSION_LIVE)
            c.live = &versions.v[i];
    for (size_t i = 0; i < versions.count; i++) {
        const struct file_version *p = &versions.v[i];

        if (p->kind != VERSION_DEAD || (i > 0 && p[-1].written_ns == p->written_ns) ||
            (named != NULL && named->cookie != p->cookie))
            continue;
        if (since_ns != 0 ? c.dead == NULL && p->died_ns >= since_ns : !same_content(p, c.live))
            c.dead = p;
    }
    return c;
}

/* A copy that is silent for a second has writes refused, and whoever runs the same command again would undo what did come back. */
static int write_anew(struct trash_client *a, struct holdings volume, struct choice c)
{
    DfsPb__AtticRequest q = {.time_ns = c.live != NULL ? c.live->written_ns : 0};
    uint64_t until_ms = clock_mono_ms() + REFUSED_S * 1000;

    for (bool first = true;; first = false) {
        int rc = trash_call_version(a, volume, ATTIC_SERVICE "Restore", q, c.dead, NULL);

        if (rc != DFS_EBUSY || undoing_of(a)->waited_in_vain)
            return rc;
        if (first)
            fprintf(stderr, "dfs undo: %s; trying again for %u s\n", a->why, REFUSED_S);
        undoing_of(a)->waited_in_vain = clock_mono_ms() >= until_ms;
        clock_sleep_ms(REFUSED_PAUSE_MS);
    }
}

static bool restore(struct trash_client *a, struct holdings volume, struct choice c)
{
    if (a->o->dry_run || write_anew(a, volume, c) == 0)
        return true;
    TRASH_FAIL(a, "cannot bring %s back: %s", trash_fid(volume, c.dead).text, a->why);
    return false;
}

static void undo_chunks(struct trash_client *a, struct holdings volume, const struct version_list *chunks)
{
    struct version_list all = {0};
    bool ok = trash_list_versions(a, volume, (DfsPb__AtticRequest){0}, chunks, &all);

    for (size_t i = 0; i < chunks->count && ok; i++) {
        struct choice c = choose(version_list_of_key(&all, chunks->v[i].key), &chunks->v[i], 0);

        if (c.live == NULL && c.dead == NULL)
            TRASH_FAIL(a, "the chunk %s is not kept", trash_fid(volume, &chunks->v[i]).text);
        ok = c.live != NULL || (c.dead != NULL && restore(a, volume, c));
    }
    free(all.v);
}

/* A manifest comes back after its chunks, or not at all. */
static bool bring_chunks(struct trash_client *a, struct holdings volume, const struct file_version *dead)
{
    struct fids chunks = {0};
    int before = a->status, rc = trash_call_version(a, volume, ATTIC_SERVICE "Chunks", (DfsPb__AtticRequest){0}, dead, &chunks);

    a->status = 0;
    if (rc == 0)
        trash_each_volume_of(a, chunks, undo_chunks);
    free(chunks.v);
    bool ok = rc == 0 && a->status == 0;
    a->status = before;
    if (!ok)
        TRASH_FAIL(a, "cannot bring %s back: %s", trash_fid(volume, dead).text, rc != 0 ? a->why : "a chunk of it is missing");
    return ok;
}

static void undo_file(struct trash_client *a, struct holdings volume, struct choice c)
{
    if (c.dead == NULL || same_content(c.dead, c.live) || !bring_chunks(a, volume, c.dead) || !restore(a, volume, c))
        return;
    undoing_of(a)->files++;
    printf("%s %s as written at %s", trash_fid(volume, c.dead).text, a->o->dry_run ? "would come back" : "is back",
           phrase_time(c.dead->written_ns / NS_PER_S).text);
    if (c.live != NULL)
        printf(", in place of the version of %s.\n", phrase_time(c.live->written_ns / NS_PER_S).text);
    else
        printf("; it went at %s.\n", phrase_time(c.dead->died_ns / NS_PER_S).text);
}

static void undo_named(struct trash_client *a, struct holdings volume, const struct version_list *files)
{
    struct version_list all = {0};
    bool listed = trash_list_versions(a, volume, (DfsPb__AtticRequest){0}, files, &all);

    for (size_t i = 0; i < files->count && listed; i++) {
        struct choice c = choose(version_list_of_key(&all, files->v[i].key), &files->v[i], undoing_of(a)->since_ns);

        if (c.dead == NULL)
            TRASH_FAIL(a, "%s: %s", trash_fid(volume, &files->v[i]).text,
                       c.live != NULL && c.live->cookie == files->v[i].cookie
                           ? "it is there, and no such earlier version is kept"
                           : "no such version is kept: the id is wrong, or it is too old, was purged, or had to make room");
        undo_file(a, volume, c);
    }
    free(all.v);
}

/* All ages are asked for: a copy that was away takes a version's death for later than it was, and only its sister knows better. */
static void undo_recent(struct trash_client *a, struct holdings volume)
{
    struct version_list all = {0};
    bool listed = trash_list_versions(a, volume, (DfsPb__AtticRequest){0}, NULL, &all);

    for (size_t i = 0; i < all.count && listed;) {
        struct version_list versions = version_list_of_key(&all, all.v[i].key);

        undo_file(a, volume, choose(versions, NULL, undoing_of(a)->since_ns));
        i += versions.count;
    }
    free(all.v);
}

/* ---- dropped volumes ---- */

/* The masters take its files for a volume again only when all members have given theirs up, or are gone. */
static bool await_drop(struct trash_client *a, uint32_t volume_id)
{
    char waited_for[ADDR_TEXT_MAX];

    for (int look = 0; look < (a->status == 0 ? SET_LOOKS : 1); look++) {
        json_t *set = trash_replica_set(a, volume_id), *left = json_object_get(set, "Leftover");

        waited_for[0] = '\0';
        for (size_t i = 0; i < json_array_size(left); i++) {
            const char *url = json_string_value(json_array_get(left, i));

            if (url != NULL && !trash_server_is_retired(a, set, url))
                (void)snprintf(waited_for, sizeof waited_for, "%s", url);
        }
        json_decref(set);
        if (waited_for[0] == '\0')
            return true;
        clock_sleep_ms(SET_PAUSE_MS);
    }
    TRASH_FAIL(a, "volume %u waits for %s, which may have its newest copy", volume_id, waited_for);
    return false;
}

/* From the moment of its drop, which the servers carry out later, until the masters have taken it in again. */
static bool lacks_set(struct trash_client *a, uint32_t volume_id)
{
    json_t *set = trash_replica_set(a, volume_id);
    bool lacks = json_integer_value(json_object_get(set, "Level")) >= LEVEL_OF_SETS &&
                 json_array_size(json_object_get(set, "Sets")) == 0;

    json_decref(set);
    return lacks;
}

static void await_set(struct trash_client *a, uint32_t volume_id)
{
    for (int look = 0; look < (undoing_of(a)->met_drop ? LOOKS_IN_A_DROP : SET_LOOKS); look++) {
        if (!lacks_set(a, volume_id))
            return;
        clock_sleep_ms(SET_PAUSE_MS);
    }
    TRASH_FAIL(a, "the masters do not list volume %u yet: see `dfs cluster status`", volume_id);
}

/* Copies that were behind stay where they are; repair makes new ones. */
static uint32_t return_equals(struct trash_client *a, struct holdings volume, const struct holding *best)
{
    const struct trash_server *last = NULL;
    uint32_t copies = 0;

    HOLDINGS_EACH(h, volume) {
        if (h->dropped_ns == 0 || h->digest != best->digest || h->files != best->files || h->server == last)
            continue;
        DfsPb__AtticRequest q = {.time_ns = h->dropped_ns};
        last = h->server;
        h->member = !a->o->dry_run && trash_call(a, h, ATTIC_SERVICE "Return", q, NULL, NULL, NULL) == 0;
        if (h->member || a->o->dry_run)
            copies++;
        else
            TRASH_FAIL(a, "cannot bring a copy of volume %u back: %s", h->volume_id, a->why);
    }
    return copies;
}

/* Returns whether it is served now. */
static bool undo_drop(struct trash_client *a, struct holdings volume, const struct holding *best)
{
    uint32_t id = best->volume_id;
    uint32_t copies = await_drop(a, id) ? return_equals(a, volume, best) : 0;

    if (copies == 0)
        return false;
    undoing_of(a)->volumes++;
    printf("Volume %u %s with %s in %s; it was dropped at %s.\n", id, a->o->dry_run ? "would come back" : "is back",
           phrase_count(best->files, "file", "files").text, phrase_count(copies, "copy", "copies").text,
           phrase_time(best->dropped_ns / NS_PER_S).text);
    if (!a->o->dry_run)
        await_set(a, id);
    return !a->o->dry_run;
}

/* A server that was away has given its copy up later than the volume was dropped. */
static bool is_better(const struct holding *h, const struct holding *than)
{
    return h->newest_ns != than->newest_ns ? h->newest_ns > than->newest_ns : h->dropped_ns < than->dropped_ns;
}

static void undo_volume(struct trash_client *a, struct holdings volume)
{
    uint64_t since_ns = undoing_of(a)->since_ns;
    const struct holding *best = NULL;
    bool served = false, by_dfs = false;

    HOLDINGS_EACH(h, volume) {
        served |= h->served;
        by_dfs |= h->served && !h->legacy;
        if (h->dropped_ns != 0 && (best == NULL || is_better(h, best)))
            best = h;
    }
    if (by_dfs && lacks_set(a, volume.first->volume_id)) {
        undoing_of(a)->met_drop = true;
        TRASH_FAIL(a, "volume %u is still being dropped, or is refused by the masters: run this again", volume.first->volume_id);
        return;
    }
    if (!served && best != NULL && best->dropped_ns >= since_ns)
        served = undo_drop(a, volume, best);
    if (served && since_ns != 0)
        undo_recent(a, volume);
}

/* ---- the command ---- */

static void run(struct undoing *u)
{
    struct trash_client *a = &u->trash_client;

    if (u->since_ns != 0)
        printf("Looking at what went since %s.\n", phrase_time(u->since_ns / NS_PER_S).text);
    if (a->named.count > 0)
        trash_each_volume_of(a, a->named, undo_named);
    else if (!trash_each_chosen(a, undo_volume) && a->o->collection[0] != '\0')
        TRASH_FAIL(a, "no server that is up has anything of the collection '%.100s'", a->o->collection);
    else if (u->since_ns == 0 && u->volumes == 0 && a->status == 0)
        TRASH_FAIL(a, "no dropped volume of '%.100s' is kept; for its deleted files, add -since", a->o->collection);
    else
        printf("%s and %s %s.\n", phrase_count(u->volumes, "volume", "volumes").text,
               phrase_count(u->files, "single file", "single files").text, a->o->dry_run ? "would come back" : "came back");
}

int tool_undo(const struct tool_options *o, int argc, char **argv)
{
    struct undoing u = {.trash_client = {.tool = "undo", .o = o}};
    time_t since = 0;

    if (o->since[0] != '\0' && since_parse(o->since, (time_t)clock_wall_s(), &since) != 0)
        return tool_usage("undo", "-since takes a time that is past: 14:00, '2026-12-24 14:00', 30m, 2h or 3d");
    if (argc > 0 ? o->collection[0] != '\0' : o->collection[0] == '\0' && since == 0)
        return tool_usage("undo", "name either file ids or a -collection, or a time with -since");
    u.since_ns = (uint64_t)since * NS_PER_S;
    if (trash_client_open(&u.trash_client, argc, argv, argc == 0))
        run(&u);
    return trash_client_close(&u.trash_client);
}
