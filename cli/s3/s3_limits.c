/* The holder keeps the limit whose option is not given. */
#include "cli/s3/s3_limits.h"

#include "cli/admin/tool_run.h"
#include "gateway/s3/base/call.h"
#include "net/sys/clock.h"

static bool all_gateways_enforce_limits(struct command_run *run)
{
    for (uint32_t attempt = 0; attempt < S3_UPGRADE_CHECKS; attempt++) {
        S3__Call *check = S3_CALL(CHECK_GATEWAYS, check_gateways, &(S3__Empty)S3__EMPTY__INIT);
        S3__Result *result;

        if (command_call(run, NULL, check, &result) == 0)
            return result->all_enforce_limits;
        clock_sleep_ms(S3_UPGRADE_PAUSE_MS);
    }
    return false;
}

int s3_limits_store(struct command_run *run, const S3__BucketEntry *bucket, S3__Result **out)
{
    const struct tool_options *o = run->options;
    S3__SetLimit set = S3__SET_LIMIT__INIT;
    int rc;

    set.sets_rate = o->sets_rate;
    set.rate_bytes = o->rate_bytes;
    set.sets_iops = o->sets_iops;
    set.iops = o->iops;
    if (bucket != NULL) {
        rc = command_call(run, bucket, S3_CALL(SET_BUCKET_LIMIT, set_bucket_limit, &set), out);
    } else {
        set.key_name = (char *)run->key_name;
        rc = command_call(run, NULL, S3_CALL(SET_KEY_LIMIT, set_key_limit, &set), out);
    }
    if (rc != 0)
        return rc;
    run->has_changed = true;
    if ((o->rate_bytes != 0 || o->iops != 0) && !all_gateways_enforce_limits(run))
        tool_complain("s3", "warning: a gateway of an earlier release is running, and ignores the limit");
    return 0;
}
