/* Every call passes here before it is queued, so this reads two fields in place and decodes nothing else. */
#include "gateway/fs/store/turns.h"

#include "gateway/fs/store/clients.h"
#include "gateway/service/wire_field.h"
#include "net/load/tenant.h"

/* The numbers of fields of net/pb/fs.proto, and the last of s3.proto. */
enum { CALL_CLIENT = 2, CALL_OBJECT_CALL = 181, OBJECT_CALL_CALL = 2, S3_CALL_BUCKET = 1 };

/* Ids of different kinds may be equal.  Those of one kind often differ only in a few bits, and the queue hashes by the lowest. */
static uint64_t tenant(enum tenant_kind kind, uint64_t id)
{
    uint64_t mixed = (id ^ (uint64_t)kind << 60) * UINT64_C(0x9e3779b97f4a7c15);

    return mixed ^ mixed >> 32;
}

/* A field that is missing has no value and no content. */
static struct wire_field field_of(struct bytes message, uint64_t number)
{
    struct wire_field f;

    while (wire_take(&message, &f))
        if (f.number == number)
            return f;
    return (struct wire_field){0};
}

/* A key may name any client or bucket, so it is charged to a subvolume only if it is known to be that client's. */
uint64_t fs_tenant_of_request(void *holder, uint64_t key, struct bytes request)
{
    const struct fs_holder *h = holder;
    uint64_t client = field_of(request, CALL_CLIENT).value, subvolume;

    if (client != 0 && fs_hearing_find_subvolume(&h->hearing, client, key, &subvolume))
        return tenant(TENANT_SUBVOLUME, subvolume);
    if (key != 0)
        return tenant(TENANT_KEY, key);
    if (client != 0)
        return tenant(TENANT_CLIENT, client);
    struct bytes of_bucket = field_of(field_of(request, CALL_OBJECT_CALL).content, OBJECT_CALL_CALL).content;

    return of_bucket.n != 0 ? tenant(TENANT_BUCKET, field_of(of_bucket, S3_CALL_BUCKET).value) : tenant(TENANT_FS, 0);
}
