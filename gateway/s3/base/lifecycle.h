/* Tells when a bucket's lifecycle rules end an object, a noncurrent version, a delete marker or an upload.  As in AWS, a number of
 * days is added to the start, and the sum is rounded up to midnight UTC.  Of several enabled rules that match, the earliest wins.
 * Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_LIFECYCLE_H
#define DFS_GATEWAY_S3_BASE_LIFECYCLE_H

#include <stdint.h>

#include "net/pb/s3.pb-c.h"

#define S3_DAY_S 86400u

/* The length of a day for trash and lifecycle rules: S3_DAY_S, unless a test has set a shorter one in DFS_TEST_S3_DAY_S. */
uint32_t s3_day_s(void);

/* The trash keeps deleted content for at least this long, so a read that began before the deletion can finish. */
static inline uint64_t s3_read_grace_ms(uint32_t day_s)
{
    return (uint64_t)day_s * 1000 / 24;
}

#define S3_RETENTION_YEARS_MAX 100u
#define S3_RETENTION_DAYS_MAX  (365u * S3_RETENTION_YEARS_MAX)
#define S3_RULE_TAGS_MAX       10u
#define S3_KEPT_VERSIONS_MAX   100u

/* The bucket's default retention, or 0.  A year has 365.25 days, and the sum is rounded up, so that a retention never ends before
 * its calendar date. */
static inline uint64_t s3_retention_days(const S3__Bucket *bucket)
{
    return bucket->lock_days + ((uint64_t)bucket->lock_years * 1461 + 3) / 4;
}

enum s3_lifecycle_kind {
    S3_LIFECYCLE_CURRENT,
    S3_LIFECYCLE_NONCURRENT,  /* a version or marker that has a newer one */
    S3_LIFECYCLE_LONE_MARKER, /* a delete marker that is the only version of its key */
    S3_LIFECYCLE_UPLOAD,
};

struct s3_lifecycle_subject {
    enum s3_lifecycle_kind kind;
    const char *key;
    const S3__Object *object;
    uint64_t noncurrent_s; /* of a noncurrent version: when its successor was written */
    uint32_t newer;        /* of a noncurrent version: how many noncurrent versions are newer */
};

struct s3_expiry {
    const S3__LifecycleRule *rule; /* points into the bucket; NULL: no rule ends the subject */
    uint64_t time_s;               /* Unix time */
};

/* Whether the rule has an ObjectSizeGreaterThan.  One of 0 spares empty objects. */
static inline bool s3_has_size_above(const S3__LifecycleRule *rule)
{
    return rule->has_size_above || rule->size_above != 0;
}

/* When the current version of `key` expires, for x-amz-expiration. */
struct s3_expiry s3_object_expiry(const S3__Bucket *bucket, const char *key, const S3__Object *object);
/* The same for any subject.  day_s is S3_DAY_S, except in tests. */
struct s3_expiry s3_lifecycle_expiry(const S3__Bucket *bucket, const struct s3_lifecycle_subject *subject, uint32_t day_s);

#endif
