/* Reads and sets the switches of bucket_switch_table.h in a bucket.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_SWITCHES_H
#define DFS_GATEWAY_S3_BASE_BUCKET_SWITCHES_H

#include "gateway/s3/base/bucket_switch_table.h"
#include "net/pb/s3.pb-c.h"

struct bucket_switch {
    S3__Setting setting;
    const char *name, *json_name;
    size_t offset; /* in S3__Bucket */
    bool is_inverted;
};

extern const struct bucket_switch bucket_switches[BUCKET_SWITCHES];

/* NULL for another kind of setting. */
const struct bucket_switch *bucket_switch_of(S3__Setting setting);
bool bucket_switch_is_on(const struct bucket_switch *s, const S3__Bucket *bucket);
void bucket_switch_set(const struct bucket_switch *s, S3__Bucket *bucket, bool is_on);

#endif
