/* The table of a policy's settings. */
#include "master/policy/settings.h"

#include <stdio.h>

#define MEMBER(...) FIELD_OF(collection_policy, __VA_ARGS__)

const struct policy_setting policy_settings[] = {
    {POLICY_REPLICATION, MEMBER(replication, "Replication", REPLICATION), "replication", "three digits such as 001", "replication",
     "replication", NULL},
    {POLICY_DISK, MEMBER(disk, "Disk", DISK_TYPE), "disk", "a disk type such as ssd", "disk type", "disk", NULL},
    {POLICY_COLD_DISK, MEMBER(cold_disk, "ColdDisk", DISK_TYPE), "coldDisk", "a disk type such as hdd", "cold disk type",
     "cold disk", NULL},
    {POLICY_COLD_AFTER, MEMBER(cold_after_s, "ColdAfterSeconds", U32), "coldAfter", "a number of seconds", "cold after",
     "cold after", phrase_span},
    {POLICY_TTL, MEMBER(ttl, "Ttl", TTL), "ttl", "1..255 with a unit m, h, d, w, M or y", "ttl", "ttl", NULL},
    {POLICY_QUOTA, MEMBER(quota_bytes, "QuotaBytes", U64), "quota", "a number of bytes", "quota", "quota", phrase_bytes},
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
    return differences | (code_policy_equal(&a->code, &b->code) ? 0 : POLICY_CODE);
}

uint32_t policy_void_settings(const struct collection_policy *p)
{
    return (ttl_is_none(p->ttl) ? POLICY_TTL : 0) | (p->quota_bytes == 0 ? POLICY_QUOTA : 0);
}
