/* The table of a policy's settings. */
#include "master/policy/settings.h"

#include <stdio.h>
#include <string.h>

const struct policy_setting policy_settings[] = {
    {.bit = POLICY_REPLICATION,
     .field = FIELD_OF(collection_policy, replication, "Replication", REPLICATION),
     .parameter = "replication",
     .expected = "three digits such as 001",
     .noun = "replication",
     .label = "replication"},
    {.bit = POLICY_DISK,
     .field = FIELD_OF(collection_policy, disk, "Disk", DISK_TYPE),
     .parameter = "disk",
     .expected = "a disk type such as ssd",
     .noun = "disk type",
     .label = "disk"},
    {.bit = POLICY_COLD_DISK,
     .field = FIELD_OF(collection_policy, cold_disk, "ColdDisk", DISK_TYPE),
     .parameter = "coldDisk",
     .expected = "a disk type such as hdd",
     .noun = "cold disk type",
     .label = "cold disk"},
    {.bit = POLICY_COLD_AFTER,
     .field = FIELD_OF(collection_policy, cold_after_s, "ColdAfterSeconds", U32),
     .parameter = "coldAfter",
     .expected = "a number of seconds",
     .noun = "cold after",
     .label = "cold after",
     .phrase = phrase_span},
    {.bit = POLICY_TTL,
     .field = FIELD_OF(collection_policy, ttl, "Ttl", TTL),
     .parameter = "ttl",
     .expected = "1..255 with a unit m, h, d, w, M or y",
     .noun = "ttl",
     .label = "ttl"},
    {.bit = POLICY_QUOTA,
     .field = FIELD_OF(collection_policy, quota_bytes, "QuotaBytes", U64),
     .parameter = "quota",
     .expected = "a number of bytes",
     .noun = "quota",
     .label = "quota",
     .phrase = phrase_bytes},
    {0},
};

struct phrase policy_setting_phrase(const struct policy_setting *s, const struct collection_policy *p)
{
    char buffer[FID_TEXT_MAX];
    struct phrase out;

    if (s->phrase != NULL)
        return s->phrase(field_number(&s->field, p));
    snprintf(out.text, sizeof out.text, "%s", field_format(&s->field, p, buffer));
    return out;
}

/* The bytes after the end of a string may differ.  The other types of the table have no padding. */
static bool is_equal(const struct field *f, const struct collection_policy *a, const struct collection_policy *b)
{
    const char *of_a = (const char *)a + f->offset, *of_b = (const char *)b + f->offset;

    return f->type == FIELD_DISK_TYPE ? strcmp(of_a, of_b) == 0 : memcmp(of_a, of_b, f->size) == 0;
}

uint32_t policy_differences(const struct collection_policy *a, const struct collection_policy *b)
{
    uint32_t differences = (a->fields ^ b->fields) & POLICY_SETTINGS;

    for (const struct policy_setting *s = policy_settings; s->bit != 0; s++)
        if (!is_equal(&s->field, a, b))
            differences |= s->bit;
    if (!code_policy_equal(&a->code, &b->code))
        differences |= POLICY_CODE;
    return differences;
}

uint32_t policy_disabled_settings(const struct collection_policy *p)
{
    uint32_t disabled = 0;

    if (ttl_is_none(p->ttl))
        disabled |= POLICY_TTL;
    if (p->quota_bytes == 0)
        disabled |= POLICY_QUOTA;
    return disabled;
}
