/* Carries the calls of a pool of grants in those of net/pb/fs.proto. */
#include "gateway/fs/base/id_source.h"

#include "gateway/fs/base/call.h"
#include "needle/err.h"

static const char *collection_of(void *arg)
{
    const struct fs_id_source *s = arg;

    return partitions_view(s->partitions).collections->fs;
}

static struct bytes encode_grant_call(void *arg, Grants__OpenGrant *open, Grants__UpdateGrants *update, struct arena *a)
{
    const struct fs_id_source *s = arg;
    Fs__Call *call = open != NULL ? FS_CALL(OPEN_GRANT, open_grant, open) : FS_CALL(UPDATE_GRANTS, update_grants, update);

    call->file_system = s->file_system;
    return arena_pack(a, &call->base);
}

static int decode_grant_result(void *, struct bytes response, struct arena *a, struct grant_result *out)
{
    const Fs__Result *result = arena_unpack(a, &fs__result__descriptor, response);

    if (result == NULL)
        return a->failed ? DFS_ENOMEM : DFS_EPROTO;
    *out = (struct grant_result){result->grant, result->closed_grants, result->n_closed_grants, NULL};
    if (result->error == FS_REMOVED)
        out->rejection = "the file system has been removed";
    if (result->error == 0)
        return 0;
    return result->error == ENOSPC ? DFS_ENOSPC : DFS_EDENIED;
}

void fs_id_source_init(struct fs_id_source *s, const struct object_client *objects, struct partitions *partitions,
                       uint64_t file_system)
{
    static const struct grant_service service = {"file system", "a file's needle", collection_of, encode_grant_call,
                                                 decode_grant_result};

    *s = (struct fs_id_source){.file_system = file_system, .writer.client = objects, .partitions = partitions};
    grant_pool_init(&s->pool, &s->writer, &s->partitions, &service, s);
}
