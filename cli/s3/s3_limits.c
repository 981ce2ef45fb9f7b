/* The holder keeps the limit whose option is not given. */
#include "cli/s3/s3_limits.h"

#include "gateway/s3/base/call.h"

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
    return 0;
}
