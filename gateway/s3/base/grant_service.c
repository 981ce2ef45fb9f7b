/* Carries the messages about grants in the calls of S3. */
#include "gateway/s3/base/grant_service.h"

#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "needle/err.h"

static const char *collection_of(void *arg)
{
    struct partitions *const *partitions = arg;

    return partitions_view(*partitions).collections->s3;
}

static struct bytes encode_grant_call(void *, Grants__OpenGrant *open, Grants__UpdateGrants *update, struct arena *a)
{
    const S3__Call *call = open != NULL ? S3_CALL(OPEN_GRANT, open_grant, open) : S3_CALL(UPDATE_GRANTS, update_grants, update);

    return arena_pack(a, &call->base);
}

static int decode_grant_result(void *, struct bytes response, struct arena *a, struct grant_result *out)
{
    const S3__Result *result = arena_unpack(a, &s3__result__descriptor, response);

    if (result == NULL)
        return a->failed ? DFS_ENOMEM : DFS_EPROTO;
    *out = (struct grant_result){result->id, result->closed_grants, result->n_closed_grants, s3_error_info(result->error)->text};
    return result->error == S3_OK ? 0 : DFS_EUNAVAILABLE;
}

const struct grant_service s3_grant_service = {
    .name = "S3",
    .chunk = "an S3 chunk",
    .collection = collection_of,
    .encode = encode_grant_call,
    .decode = decode_grant_result,
};
