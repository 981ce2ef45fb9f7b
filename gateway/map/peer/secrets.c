#include "gateway/map/peer/secrets.h"

#include <sodium.h>

#include "needle/err.h"
#include "net/sys/rand.h"

/* The first version ends before the step.  It is written until the first rotation. */
enum { VERSION_FIRST = 1, VERSION_ROTATED = 2 };
enum { AT_COUNT = 2, AT_CURRENT = 4, AT_STEP = AT_CURRENT + PEER_SECRET_BYTES, AT_TIME = AT_STEP + 4, AT_OTHER = AT_TIME + 8 };

static_assert(AT_OTHER + PEER_SECRET_BYTES == LABEL_BYTES_MAX, "the other secret is the last field");

void secrets_init(struct peer_secrets *s, const uint8_t *secret)
{
    *s = (struct peer_secrets){0};
    if (secret != NULL)
        memcpy(s->current, secret, PEER_SECRET_BYTES);
    else
        rand_bytes(s->current, PEER_SECRET_BYTES);
    memcpy(s->other, s->current, PEER_SECRET_BYTES);
}

void secrets_advance(struct peer_secrets *s, uint64_t now_s)
{
    const struct peer_secrets before = *s;

    s->step++;
    s->changed_s = now_s;
    if (secrets_phase(s) == SECRET_STAGED)
        rand_bytes(s->other, PEER_SECRET_BYTES);
    else
        memcpy(s->other, before.current, PEER_SECRET_BYTES);
    if (secrets_phase(s) == SECRET_SWITCHED)
        memcpy(s->current, before.other, PEER_SECRET_BYTES);
}

bool secrets_accept(const struct peer_secrets *s, const uint8_t secret[PEER_SECRET_BYTES])
{
    return crypto_verify_32(s->current, secret) == 0 || crypto_verify_32(s->other, secret) == 0;
}

struct bytes secrets_to_label(const struct peer_secrets *s, uint32_t count, uint8_t out[LABEL_BYTES_MAX])
{
    be16_put(out, s->step == 0 ? VERSION_FIRST : VERSION_ROTATED);
    be16_put(out + AT_COUNT, (uint16_t)count);
    memcpy(out + AT_CURRENT, s->current, PEER_SECRET_BYTES);
    be32_put(out + AT_STEP, s->step);
    be64_put(out + AT_TIME, s->changed_s);
    memcpy(out + AT_OTHER, s->other, PEER_SECRET_BYTES);
    return bytes_of(out, s->step == 0 ? AT_STEP : LABEL_BYTES_MAX);
}

int secrets_from_label(struct bytes label, struct peer_secrets *s, uint32_t *count)
{
    if (label.n < AT_COUNT)
        return DFS_ECORRUPT;
    uint16_t version = be16_get(label.p);
    if (version != VERSION_FIRST && version != VERSION_ROTATED)
        return DFS_EVERSION;
    if (label.n != (version == VERSION_FIRST ? AT_STEP : LABEL_BYTES_MAX))
        return DFS_ECORRUPT;
    uint32_t partitions = be16_get(label.p + AT_COUNT);
    if (partitions == 0 || partitions > PARTITIONS_MAX)
        return DFS_ECORRUPT;
    *count = partitions;
    secrets_init(s, (const uint8_t *)label.p + AT_CURRENT);
    if (version == VERSION_ROTATED) {
        s->step = be32_get(label.p + AT_STEP);
        s->changed_s = be64_get(label.p + AT_TIME);
        memcpy(s->other, label.p + AT_OTHER, PEER_SECRET_BYTES);
    }
    return 0;
}

int partitions_read_label(struct bytes manifest, uint32_t *count, struct peer_secrets *secrets)
{
    struct peer_secrets unused;
    struct bytes label;
    int rc = map_manifest_label(manifest, &label);

    if (rc != 0)
        return rc;
    return secrets_from_label(label, secrets != NULL ? secrets : &unused, count);
}
