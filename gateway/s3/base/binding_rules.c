#include "gateway/s3/base/binding_rules.h"

#include "gateway/s3/base/public_access.h"
#include "needle/array.h"
#include "needle/crc.h"

#define REJECTION(feature) "A bucket that serves the files of a file system cannot have " feature "."

const char *s3_objection_to_binding(const S3__Bucket *b)
{
    if (b->lock_enabled)
        return REJECTION("object lock");
    if (b->versioning != S3__VERSIONING__OFF)
        return REJECTION("versioning");
    if (b->encrypts)
        return REJECTION("default encryption");
    if (b->n_lifecycle != 0)
        return REJECTION("lifecycle rules");
    if (b->n_notifications != 0)
        return REJECTION("notifications");
    if (b->quota_bytes != 0)
        return REJECTION("a quota of its own");
    if (b->n_collections != 0)
        return REJECTION("a collection of its own");
    return NULL;
}

uint32_t s3_access_crc(const S3__Bucket *b)
{
    const S3__PublicAccessBlock block = s3_public_block(b);
    const uint64_t numbers[] = {b->binding->file_system, b->binding->subvolume, b->acl,
                                b->public_get,           b->ownership,          b->denies_trash_requests,
                                block.ignores_acls,      block.restricts_policy};
    uint8_t bytes[sizeof numbers];

    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        be64_put(bytes + i * sizeof *numbers, numbers[i]);
    return crc32c(crc32c(0, bytes, sizeof bytes), b->policy, strlen(b->policy));
}

/* Release 0.7.0 keeps the date when it changes a setting, so the date counts only together with the checksum. */
uint64_t s3_access_changed_ms(const S3__Bucket *b)
{
    const S3__Binding *binding = b->binding;

    return binding->access_changed_ms != 0 && binding->access_crc == s3_access_crc(b) ? binding->access_changed_ms : UINT64_MAX;
}

bool s3_access_date(S3__Bucket *b, uint64_t now_ms)
{
    if (s3_access_changed_ms(b) != UINT64_MAX)
        return false;
    b->binding->access_changed_ms = now_ms;
    b->binding->access_crc = s3_access_crc(b);
    return true;
}
