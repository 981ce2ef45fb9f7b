/* Encodes a call, checks its result, and puts the errors that all calls have into words. */
#include "cli/fs/fs_admin.h"

#include "cli/admin/tool_run.h"
#include "gateway/fs/base/format.h"
#include "gateway/fs/base/lease_limits.h"
#include "gateway/service/txn.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define NO_FS_GATEWAY_YET "no file system gateway has started yet; `dfs server -fs` runs one"

int fs_admin_open(struct fs_admin *a, const char *tool, const struct tool_options *o)
{
    *a = (struct fs_admin){0};
    if (partition_client_open(&a->client, FS_SERVICE, tool, o->server, o->timeout_ms) != 0)
        return tool_complain(tool, "%s", a->client.admin.error);
    return 0;
}

void fs_admin_close(struct fs_admin *a)
{
    arena_release(&a->arena);
    partition_client_close(&a->client);
}

static bool is_valid_entry(const Fs__Entry *e)
{
    return e != NULL && fs_is_valid_name(e->name) && e->partition != 0 && e->partition < PARTITIONS_MAX;
}

static bool is_complete(const Fs__Call *call, const Fs__Result *r)
{
    for (size_t i = 0; i < r->n_file_systems; i++)
        if (!is_valid_entry(r->file_systems[i]))
            return false;
    for (size_t i = 0; i < r->n_subvolumes; i++)
        if (r->subvolumes[i]->counters == NULL || !fs_is_valid_subvolume_name(r->subvolumes[i]->name))
            return false;
    if (r->error == FS_OCCUPIED)
        return r->file_system != NULL && is_valid_entry(r->file_system->entry);
    switch (call->op_case) {
    case FS__CALL__OP_ADD_ENTRY:
        return (r->error != 0 && r->error != EEXIST) || is_valid_entry(r->entry);
    case FS__CALL__OP_GET_ENTRY:
    case FS__CALL__OP_RESTORE_ENTRY:
        return r->error != 0 || is_valid_entry(r->entry);
    case FS__CALL__OP_CREATE_FILE_SYSTEM:
    case FS__CALL__OP_GET_FILE_SYSTEM:
    case FS__CALL__OP_REMOVE_FILE_SYSTEM:
    case FS__CALL__OP_SET_QUOTA:
        return r->error != 0 || r->file_system != NULL;
    case FS__CALL__OP_CREATE_SUBVOLUME:
    case FS__CALL__OP_GET_SUBVOLUME:
    case FS__CALL__OP_REMOVE_SUBVOLUME:
    case FS__CALL__OP_RESTORE_SUBVOLUME:
        return r->error != 0 || r->n_subvolumes == 1;
    case FS__CALL__OP_SET_COLLECTION:
        return r->error != 0 || r->n_subvolumes == (call->set_collection->subvolume != 0);
    case FS__CALL__OP_LIST_SUBVOLUMES:
        return !r->has_more || r->n_subvolumes != 0;
    case FS__CALL__OP_LIST_CLIENTS:
        return !r->has_more || r->n_clients != 0;
    case FS__CALL__OP_AWAIT_PINS:
        return !r->has_more || r->await_pins != NULL;
    case FS__CALL__OP_LIST_KEYS:
        return !r->has_more || r->n_keys != 0;
    default:
        return true;
    }
}

static int exchange(struct fs_admin *a, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out)
{
    struct bytes response;
    int rc;

    call->file_system = entry != NULL ? entry->id : 0;
    fs_call_set_time(call, clock_wall_ns());
    struct bytes request = arena_pack(&a->arena, &call->base);
    if (request.p == NULL)
        return fs_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    do
        rc = partition_client_call(&a->client, entry != NULL ? entry->partition : 0, request, fs_call_changes(call), &response);
    while (rc == DFS_ENOTFOUND && a->awaits_gateway && journal_admin_wait_for_gateway(&a->client.admin, NO_FS_GATEWAY_YET));
    if (rc != 0)
        return rc;
    *out = arena_unpack(&a->arena, &fs__result__descriptor, response);
    if (*out == NULL || (*out)->error > INT16_MAX || !is_complete(call, *out))
        return fs_admin_fail(a, DFS_EPROTO, "cannot decode the gateway's response");
    if ((*out)->error == 0 && (*out)->wait_ms != 0) /* until then, the mounts that it has shut out may open cached files */
        clock_sleep_ms(min_u64((*out)->wait_ms, FS_LEASE_MS + FS_LEASE_MARGIN_MS));
    return (int)(*out)->error;
}

/* Partition 0 was lost or restored, and has given a partition away that is in use. */
static int relist(struct fs_admin *a, const Fs__Entry *replaced, Fs__Entry *found)
{
    Fs__RelistEntry *relist = FS_MESSAGE(RelistEntry, relist_entry, .replaced_id = replaced->id, .entry = found);
    Fs__Result *result;
    int rc = exchange(a, NULL, FS_CALL(RELIST_ENTRY, relist_entry, relist), &result);

    if (rc < 0)
        return rc;
    return fs_admin_fail(a, FS_OCCUPIED, "the list of file systems was outdated, and lacked '%s'; run the command again",
                         found->name);
}

int fs_admin_call(struct fs_admin *a, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out)
{
    Fs__Result *result = NULL;
    int rc = exchange(a, entry, call, &result);

    if (out != NULL)
        *out = result;
    if (rc <= 0)
        return rc;
    if (rc == FS_OCCUPIED && entry != NULL)
        return relist(a, entry, result->file_system->entry);
    if (rc == FS_REMOVED && entry != NULL)
        return fs_admin_fail(a, rc, "the file system '%s' is removed, or its creation was interrupted; see `dfs fs ls`",
                             entry->name);
    if (rc == FS_OLD_FORMAT && entry != NULL)
        return fs_admin_fail(a, rc, "the gateway that holds '%s' has not raised its format: upgrade all gateways", entry->name);
    return fs_admin_fail(a, rc, "%s", rc == ENOSPC ? "the cluster is full; see `dfs status`" : strerror(rc));
}

int fs_admin_get_entry(struct fs_admin *a, const char *name, Fs__Entry **out)
{
    Fs__Result *result;
    int rc = fs_admin_call(a, NULL, FS_CALL(GET_ENTRY, get_entry, FS_MESSAGE(GetEntry, get_entry, .name = (char *)name)), &result);

    if (rc == 0)
        *out = result->entry;
    return rc == ENOENT ? fs_admin_fail(a, rc, "there is no file system '%s'; `dfs fs ls` lists them", name) : rc;
}

int fs_admin_list_entries(struct fs_admin *a, Fs__Result **out)
{
    return fs_admin_call(a, NULL, FS_CALL(LIST_ENTRIES, list_entries, FS_MESSAGE(ListEntries, list_entries)), out);
}

int fs_admin_get_file_system(struct fs_admin *a, const Fs__Entry *entry, Fs__Result **out)
{
    static Fs__Counters none = FS__COUNTERS__INIT;
    int rc = fs_admin_call(a, entry, FS_CALL(GET_FILE_SYSTEM, get_file_system, FS_MESSAGE(GetFileSystem, get_file_system)), out);

    if (rc == 0 && (*out)->counters == NULL)
        (*out)->counters = &none;
    return rc;
}

int fs_admin_require_active(struct fs_admin *a, const Fs__Entry *entry)
{
    Fs__Result *found;
    int rc = fs_admin_get_file_system(a, entry, &found);

    if (rc == 0 && found->file_system->state != FS__STATE__ACTIVE)
        return fs_admin_fail(a, FS_REMOVED, "the file system '%s' is removed, or its creation was interrupted; see `dfs fs ls`",
                             entry->name);
    return rc;
}

int fs_admin_get_subvolume(struct fs_admin *a, const Fs__Entry *entry, const char *name, Fs__Subvolume **out)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .name = (char *)name);
    Fs__Result *result;
    int rc = fs_admin_call(a, entry, FS_CALL(GET_SUBVOLUME, get_subvolume, get), &result);

    if (rc == ENOENT)
        return fs_admin_fail(a, rc, "there is no subvolume '%s/%s'; `dfs fs ls %s` lists them", entry->name, name, entry->name);
    if (rc == 0)
        *out = result->subvolumes[0];
    return rc;
}

/* A holder that does not know the call has no subvolumes. */
int fs_admin_each_subvolume(struct fs_admin *a, const Fs__Entry *entry, const char *name,
                            int (*visit)(void *arg, const Fs__Subvolume *s), void *arg)
{
    char after[FS_SUBVOLUME_NAME_MAX + 1];
    Fs__ListSubvolumes *list = FS_MESSAGE(ListSubvolumes, list_subvolumes, .after_name = after);
    struct arena kept = a->arena;
    bool has_more = true;
    int rc = 0;

    snprintf(after, sizeof after, "%s", name);
    while (rc == 0 && has_more) {
        Fs__Result *page;

        a->arena = (struct arena){0};
        rc = fs_admin_call(a, entry, FS_CALL(LIST_SUBVOLUMES, list_subvolumes, list), &page);
        has_more = rc == 0 && page->has_more;
        for (size_t i = 0; rc == 0 && i < page->n_subvolumes; i++) {
            const Fs__Subvolume *s = page->subvolumes[i];

            snprintf(after, sizeof after, "%s", s->name);
            list->after_id = s->id;
            if (name[0] == '\0' || strcmp(s->name, name) == 0)
                rc = visit(arg, s);
            else
                has_more = false;
        }
        arena_release(&a->arena);
    }
    a->arena = kept;
    return rc;
}

static int collect(struct fs_admin *a, void *array, size_t *count, void *message)
{
    if (txn_append(&(struct txn){.arena = &a->arena}, array, count, message) != 0)
        return fs_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    return 0;
}

int fs_admin_list_clients(struct fs_admin *a, const Fs__Entry *entry, uint64_t subvolume, Fs__Result *out)
{
    Fs__ListClients *list = FS_MESSAGE(ListClients, list_clients, .after = 0);
    Fs__Result *page;
    int rc;

    fs__result__init(out);
    do {
        rc = fs_admin_call(a, entry, FS_CALL(LIST_CLIENTS, list_clients, list), &page);
        for (size_t i = 0; rc == 0 && i < page->n_clients; i++) {
            list->after = page->clients[i]->id;
            if (subvolume == 0 || page->clients[i]->subvolume == subvolume)
                rc = collect(a, &out->clients, &out->n_clients, page->clients[i]);
        }
    } while (rc == 0 && page->has_more);
    return rc;
}

int fs_admin_list_keys(struct fs_admin *a, const Fs__Entry *entry, uint64_t subvolume, Fs__Result *out)
{
    Fs__ListKeys *list = FS_MESSAGE(ListKeys, list_keys, .subvolume = subvolume);
    Fs__Result *page;
    int rc;

    fs__result__init(out);
    do {
        rc = fs_admin_call(a, entry, FS_CALL(LIST_KEYS, list_keys, list), &page);
        for (size_t i = 0; rc == 0 && i < page->n_keys; i++) {
            list->after = page->keys[i]->id;
            rc = collect(a, &out->keys, &out->n_keys, page->keys[i]);
        }
    } while (rc == 0 && page->has_more);
    return rc;
}

int fs_admin_set_owner(struct fs_admin *a, const Fs__Entry *entry, uint64_t inode, uint32_t uid, uint32_t gid)
{
    Fs__Attributes *owner = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_UID | FS_SET_GID, .uid = uid, .gid = gid);

    return fs_admin_call(a, entry, FS_CALL(COMMIT, commit, FS_MESSAGE(Commit, commit, .inode = inode, .attributes = owner)), NULL);
}

int fs_admin_remove_entry(struct fs_admin *a, Fs__Entry *entry)
{
    return fs_admin_call(a, NULL, FS_CALL(REMOVE_ENTRY, remove_entry, FS_MESSAGE(RemoveEntry, remove_entry, .entry = entry)), NULL);
}
