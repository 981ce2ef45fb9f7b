/* Encodes a call, checks its result, and puts the errors that all calls have into words. */
#include "gateway/fs/admin/caller.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "gateway/fs/base/lease_limits.h"
#include "gateway/map/partitions/partition_await.h"
#include "net/sys/await.h"
#include "net/sys/clock.h"
#include "net/version.h"

int fs_caller_send_to_partitions(struct fs_caller c, const struct partition_call *call, struct bytes *response)
{
    struct bytes received;
    int rc = partition_await(c.loop, c.arg, call, &received, c.error);

    if (rc != 0)
        return rc;
    *response = bytes_of(arena_text(c.arena, received), received.n);
    free((void *)received.p);
    return response->p != NULL ? 0 : error_line_take(c.error, DFS_ENOMEM, NULL);
}

static bool is_valid_entry(const Fs__Entry *e)
{
    return e != NULL && fs_is_valid_name(e->name) && e->partition != 0 && e->partition < PARTITIONS_MAX;
}

static bool is_complete(const Fs__Call *call, const Fs__Result *r)
{
    bool needs_counters = call->op_case != FS__CALL__OP_GET_SUBVOLUME || !call->get_subvolume->omits_counters;

    for (size_t i = 0; i < r->n_file_systems; i++)
        if (!is_valid_entry(r->file_systems[i]))
            return false;
    for (size_t i = 0; i < r->n_subvolumes; i++)
        if ((needs_counters && r->subvolumes[i]->counters == NULL) || !fs_is_valid_subvolume_name(r->subvolumes[i]->name))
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

static int exchange(struct fs_caller c, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out)
{
    struct bytes response;

    call->file_system = entry != NULL ? entry->id : 0;
    call->release = (char *)DFS_VERSION;
    fs_call_set_time(call, clock_wall_ns());
    const struct partition_call encoded = {.index = entry != NULL ? entry->partition : 0,
                                           .request = arena_pack(c.arena, &call->base),
                                           .changes = fs_call_changes(call),
                                           .timeout_ms = c.timeout_ms};
    int rc = encoded.request.p != NULL ? c.send(c, &encoded, &response) : error_line_take(c.error, DFS_ENOMEM, NULL);

    if (rc != 0)
        return rc;
    *out = arena_unpack(c.arena, &fs__result__descriptor, response);
    if (*out == NULL || (*out)->error > INT16_MAX || !is_complete(call, *out))
        return error_line_set(c.error, DFS_EPROTO, "cannot decode the gateway's response");
    if ((*out)->error == 0 && (*out)->wait_ms != 0) /* until then, the mounts that it has shut out may open cached files */
        await_sleep(c.loop, min_u64((*out)->wait_ms, FS_LEASE_MS + FS_LEASE_MARGIN_MS));
    return (int)(*out)->error;
}

/* Partition 0 was lost or restored, and has given a partition away that is in use. */
static int relist(struct fs_caller c, const Fs__Entry *replaced, Fs__Entry *found)
{
    Fs__RelistEntry *relist = FS_MESSAGE(RelistEntry, relist_entry, .replaced_id = replaced->id, .entry = found);
    Fs__Result *result;
    int rc = exchange(c, NULL, FS_CALL(RELIST_ENTRY, relist_entry, relist), &result);

    if (rc < 0)
        return rc;
    return error_line_set(c.error, FS_OCCUPIED, "the list of file systems was outdated, and lacked '%s'; run the command again",
                          found->name);
}

int fs_caller_call(struct fs_caller c, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out)
{
    Fs__Result *result = NULL;
    int rc = exchange(c, entry, call, &result);

    if (out != NULL)
        *out = result;
    if (rc <= 0)
        return rc;
    if (result->reason[0] != '\0')
        return error_line_set(c.error, rc, "%s", result->reason);
    if (rc == FS_OCCUPIED && entry != NULL && !c.keeps_list)
        return relist(c, entry, result->file_system->entry);
    if (rc == FS_REMOVED && entry != NULL)
        return error_line_set(c.error, rc, "the file system '%s' is removed, or its creation was interrupted; see `dfs fs ls`",
                              entry->name);
    return error_line_set(c.error, rc, "%s", rc == ENOSPC ? "the cluster is full; see `dfs status`" : strerror(rc));
}
