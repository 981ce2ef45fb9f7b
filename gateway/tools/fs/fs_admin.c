/* Sends the calls of a command, and collects the pages of its lists. */
#include "gateway/tools/fs/fs_admin.h"

#include "gateway/fs/base/format.h"
#include "gateway/service/txn.h"
#include "needle/err.h"

#define NO_FS_GATEWAY_YET "no file system gateway has started yet; `dfs server -fs` runs one"

void fs_admin_close(struct fs_admin *a)
{
    arena_release(&a->arena);
    partition_client_close(&a->client);
}

static int send_call(struct fs_caller c, const struct partition_call *call, struct bytes *response)
{
    struct fs_admin *a = c.arg;
    int rc;

    do
        rc = partition_client_call(&a->client, call->index, call->request, call->changes, response);
    while (rc == DFS_ENOTFOUND && a->awaits_gateway && journal_admin_wait_for_gateway(&a->client.admin, NO_FS_GATEWAY_YET));
    return rc;
}

struct fs_caller fs_admin_caller(struct fs_admin *a)
{
    struct journal_admin *admin = &a->client.admin;

    return (struct fs_caller){.send = send_call,
                              .arg = a,
                              .loop = admin->client.objects->loop,
                              .arena = &a->arena,
                              .error = admin->error,
                              .timeout_ms = admin->timeout_ms};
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
