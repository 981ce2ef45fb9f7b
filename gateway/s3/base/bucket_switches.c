/* Finds each field by its offset. */
#include "gateway/s3/base/bucket_switches.h"

#include <stddef.h>

const struct bucket_switch bucket_switches[BUCKET_SWITCHES] = {
#define X(setting, name, json_name, field, is_inverted)                                                                            \
    {S3__SETTING__##setting, name, json_name, offsetof(S3__Bucket, field), is_inverted},
    BUCKET_SWITCH_TABLE(X)
#undef X
};

const struct bucket_switch *bucket_switch_of(S3__Setting setting)
{
    for (size_t i = 0; i < BUCKET_SWITCHES; i++)
        if (bucket_switches[i].setting == setting)
            return &bucket_switches[i];
    return NULL;
}

bool bucket_switch_is_on(const struct bucket_switch *s, const S3__Bucket *bucket)
{
    const protobuf_c_boolean *field = (const void *)((const char *)bucket + s->offset);

    return (*field != 0) != s->is_inverted;
}

void bucket_switch_set(const struct bucket_switch *s, S3__Bucket *bucket, bool is_on)
{
    protobuf_c_boolean *field = (void *)((char *)bucket + s->offset);

    *field = is_on != s->is_inverted;
}
