/* Checks and sets the collection, and says who would ignore it. */
#include "cli/fs/fs_placement.h"

#include <inttypes.h>

#include "cli/admin/collection_choice.h"
#include "cli/admin/tool_run.h"
#include "needle/err.h"

#define NAMED_MOUNTS_MAX 10u

static int require_gateways(struct fs_admin *a)
{
    Fs__Result *gateways;
    int rc = fs_admin_check_gateways(a, &gateways);

    if (rc != 0 || gateways->all_know_collections)
        return rc;
    return fs_admin_fail(a, FS_OLD_FORMAT,
                         "a gateway of an older release is running: upgrade all of them before naming a collection");
}

int fs_placement_check(struct fs_admin *a, const char *value)
{
    if (collection_is_none(value))
        return 0;
    int rc = require_gateways(a);

    if (rc != 0)
        return rc;
    rc = journal_admin_check_collection(&a->client.admin, JOURNAL_KIND_FS, value);
    if (rc == DFS_ENOTFOUND || rc == DFS_EINVAL)
        return EINVAL;
    return rc == DFS_EUNSUPPORTED ? FS_OLD_FORMAT : rc;
}

/* ---- older mounts ---- */

/* The collection that such a mount writes to whatever the file: the gateway chooses it for a key. */
static const char *collection_of_older(const Fs__Client *c, const Fs__FileSystem *fs)
{
    return c->key != 0 ? fs_current_collection(fs, NULL) : "";
}

static bool is_confined(const Fs__Client *c, const Fs__Result *keys)
{
    for (size_t i = 0; i < keys->n_keys; i++)
        if (keys->keys[i]->id == c->key)
            return keys->keys[i]->subvolume != 0;
    return false;
}

static bool misplaces(const Fs__Client *c, const Fs__FileSystem *fs, const Fs__Subvolume *subvolume)
{
    if (c->knows_collections || c->is_read_only)
        return false;
    if (subvolume != NULL && c->subvolume != 0 && c->subvolume != subvolume->id)
        return false;
    return strcmp(collection_of_older(c, fs), fs_current_collection(fs, subvolume)) != 0;
}

/* The host and the mount point are the client's text. */
static void name_mount(const Fs__Entry *entry, const Fs__Client *c, const char *collection)
{
    char place[200];

    snprintf(place, sizeof place, "%.64s:%s", c->host, c->mount_point);
    for (char *p = place; *p != '\0'; p++)
        if (*p < ' ' || *p > '~')
            *p = '?';
    tool_complain("fs", "warning: the mount %s of '%s' (client %" PRIu64 ") is of an older release, and writes to %s", place,
                  entry->name, c->id, collection[0] != '\0' ? collection : "the base collection");
}

void fs_placement_warn_of_mounts(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *subvolume)
{
    Fs__Result clients, keys = FS__RESULT__INIT;
    Fs__Result *found;
    bool has_keys = false;
    uint64_t count = 0;

    if (fs_admin_get_file_system(a, entry, &found) != 0 || fs_admin_list_clients(a, entry, 0, &clients) != 0)
        return;
    for (size_t i = 0; i < clients.n_clients; i++) {
        const Fs__Client *c = clients.clients[i];

        if (!misplaces(c, found->file_system, subvolume))
            continue;
        if (c->key != 0 && !has_keys)
            has_keys = fs_admin_list_keys(a, entry, 0, &keys) == 0;
        if (is_confined(c, &keys))
            continue;
        count++;
        if (count <= NAMED_MOUNTS_MAX)
            name_mount(entry, c, collection_of_older(c, found->file_system));
    }
    if (count > NAMED_MOUNTS_MAX)
        tool_complain("fs", "warning: so do %" PRIu64 " more; see KnowsCollections in `dfs fs clients %s -json`",
                      count - NAMED_MOUNTS_MAX, entry->name);
}

/* ---- changing it ---- */

int fs_placement_set(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *subvolume, const struct tool_options *o)
{
    Fs__SetCollection *set = FS_MESSAGE(SetCollection, set_collection, .collection = fs_collection_for_call(o->collection));
    Fs__Result *before, *result;

    set->subvolume = subvolume != NULL ? subvolume->id : 0;
    int rc = fs_admin_get_file_system(a, entry, &before);

    if (rc == 0)
        rc = fs_admin_call(a, entry, FS_CALL(SET_COLLECTION, set_collection, set), &result);
    if (rc == ENOSYS)
        return fs_admin_fail(a, rc, "the gateway of '%s' is too old for -collection: upgrade it", entry->name);
    if (rc != 0)
        return rc;
    tool_complain("fs", "note: %s", COLLECTION_AFFECTS_NEW_DATA);
    const char *after = subvolume != NULL ? fs_current_collection(before->file_system, result->subvolumes[0]) : o->collection;

    collection_warn_if_weaker("fs", o->server, fs_current_collection(before->file_system, subvolume), after, NULL);
    fs_placement_warn_of_mounts(a, entry, subvolume != NULL ? result->subvolumes[0] : NULL);
    return 0;
}
