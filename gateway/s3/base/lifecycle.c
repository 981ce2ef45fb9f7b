/* Matches lifecycle rules against objects. */
#include "gateway/s3/base/lifecycle.h"

#include <stdlib.h>
#include <string.h>

#include "needle/injected.h"

#define NEVER UINT64_MAX

uint32_t s3_day_s(void)
{
    const char *text = INJECTED_SETTING("DFS_TEST_S3_DAY_S");
    unsigned long day_s = text != NULL ? strtoul(text, NULL, 10) : 0;

    return day_s == 0 || day_s >= S3_DAY_S ? S3_DAY_S : (uint32_t)day_s;
}

static bool has_tag(const S3__Object *object, const S3__Pair *tag)
{
    for (size_t i = 0; i < object->n_tags; i++)
        if (strcmp(object->tags[i]->name, tag->name) == 0)
            return strcmp(object->tags[i]->value, tag->value) == 0;
    return false;
}

/* Each PUT and GET may try 1,000 prefixes, and most of them differ within a few bytes. */
static bool has_prefix(const char *key, const char *prefix)
{
    while (*prefix != '\0' && *prefix == *key) {
        prefix++;
        key++;
    }
    return *prefix == '\0';
}

static bool matches(const S3__LifecycleRule *rule, const struct s3_lifecycle_subject *subject)
{
    const S3__Object *object = subject->object;
    bool has_size = !object->is_marker && subject->kind != S3_LIFECYCLE_UPLOAD;

    if (!rule->enabled || !has_prefix(subject->key, rule->prefix))
        return false;
    if (s3_has_size_above(rule) && (!has_size || object->size <= rule->size_above))
        return false;
    if (rule->size_below != 0 && (!has_size || object->size >= rule->size_below))
        return false;
    for (size_t i = 0; i < rule->n_tags; i++)
        if (!has_tag(object, rule->tags[i]))
            return false;
    return true;
}

static uint64_t days_after(uint64_t start_s, uint32_t days, uint32_t day_s)
{
    return days != 0 ? (start_s / day_s + days + 1) * day_s : NEVER;
}

static uint64_t due_s(const S3__LifecycleRule *rule, const struct s3_lifecycle_subject *subject, uint32_t day_s)
{
    uint64_t written_s = subject->object->time_s;

    if (subject->kind == S3_LIFECYCLE_UPLOAD)
        return days_after(written_s, rule->upload_days, day_s);
    if (subject->kind == S3_LIFECYCLE_NONCURRENT)
        return subject->newer >= rule->noncurrent_kept ? days_after(subject->noncurrent_s, rule->noncurrent_days, day_s) : NEVER;
    if (subject->kind == S3_LIFECYCLE_LONE_MARKER && rule->expires_markers)
        return written_s;
    return rule->expiry_s != 0 ? rule->expiry_s : days_after(written_s, rule->expiry_days, day_s);
}

struct s3_expiry s3_lifecycle_expiry(const S3__Bucket *bucket, const struct s3_lifecycle_subject *subject, uint32_t day_s)
{
    struct s3_expiry first = {NULL, NEVER};

    for (size_t i = 0; i < bucket->n_lifecycle; i++) {
        const S3__LifecycleRule *rule = bucket->lifecycle[i];
        uint64_t time_s = matches(rule, subject) ? due_s(rule, subject, day_s) : NEVER;

        if (time_s < first.time_s)
            first = (struct s3_expiry){rule, time_s};
    }
    return first;
}

struct s3_expiry s3_object_expiry(const S3__Bucket *bucket, const char *key, const S3__Object *object)
{
    struct s3_lifecycle_subject subject = {.kind = S3_LIFECYCLE_CURRENT, .key = key, .object = object};

    return s3_lifecycle_expiry(bucket, &subject, S3_DAY_S);
}
