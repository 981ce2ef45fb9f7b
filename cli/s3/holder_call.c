#include "cli/s3/holder_call.h"

#include "needle/err.h"
#include "net/sys/clock.h"

int holder_call(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket, S3__Call *call, S3__Result **out)
{
    struct bytes response;

    call->bucket = bucket != NULL ? bucket->id : 0;
    struct bytes request = arena_pack(arena, &call->base);
    if (request.p == NULL)
        return journal_admin_fail(&c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    int rc = partition_client_call(c, bucket != NULL ? bucket->partition : 0, request, s3_call_changes(call), &response);
    if (rc != 0)
        return rc;
    S3__Result *result = arena_unpack(arena, &s3__result__descriptor, response);
    if (result == NULL || result->error > INT16_MAX)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "cannot decode the gateway's response");
    if (out != NULL)
        *out = result;
    if (result->error == S3_OK)
        return 0;
    return journal_admin_fail(&c->admin, (int)result->error, "%s",
                              result->message[0] != '\0' ? result->message : s3_error_info(result->error)->text);
}

int holder_call_for_entry(struct partition_client *c, struct arena *arena, S3__Call *call, S3__BucketEntry **out)
{
    S3__Result *result = NULL;
    int rc = holder_call(c, arena, NULL, call, &result);

    if (rc != 0)
        return rc;
    if (result == NULL || result->n_entries != 1)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway's response is incomplete");
    *out = result->entries[0];
    return 0;
}

int holder_get_entry(struct partition_client *c, struct arena *arena, const char *name, S3__BucketEntry **out)
{
    S3__Name wanted = S3__NAME__INIT;

    wanted.name = (char *)name;
    return holder_call_for_entry(c, arena, S3_CALL(GET_ENTRY, get_entry, &wanted), out);
}

int holder_probe_bucket(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket)
{
    return holder_call(c, arena, bucket, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), NULL);
}

int holder_require_upgraded_gateways(struct partition_client *c, struct arena *arena)
{
    for (uint32_t attempts = 1;; attempts++) {
        int rc = holder_call(c, arena, NULL, S3_CALL(CHECK_GATEWAYS, check_gateways, &(S3__Empty)S3__EMPTY__INIT), NULL);

        if (rc != S3_NOT_IMPLEMENTED)
            return rc;
        if (attempts == S3_UPGRADE_CHECKS)
            return journal_admin_fail(&c->admin, rc, S3_NOT_UPGRADED);
        clock_sleep_ms(S3_UPGRADE_PAUSE_MS);
    }
}

int holder_require_collections(struct partition_client *c, struct arena *arena)
{
    for (uint32_t attempts = 1;; attempts++) {
        S3__Result *result = NULL;
        int rc = holder_call(c, arena, NULL, S3_CALL(CHECK_GATEWAYS, check_gateways, &(S3__Empty)S3__EMPTY__INIT), &result);

        if (rc != S3_NOT_IMPLEMENTED && (rc != 0 || result->all_know_collections))
            return rc;
        if (attempts == S3_UPGRADE_CHECKS)
            return journal_admin_fail(&c->admin, S3_NOT_IMPLEMENTED, S3_IGNORES_COLLECTIONS);
        clock_sleep_ms(S3_UPGRADE_PAUSE_MS);
    }
}
