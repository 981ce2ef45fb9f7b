/* The short calls of store_coded.h and shard_source.h, and the record of a needle that was read as a stub. */
#include "volume/engine/store_coded.h"

#include "needle/err.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/records/content.h"
#include "volume/engine/replica/replica_view.h"

void store_set_shard_source(struct store *s, const struct shard_source *source)
{
    s->shared.shard_source = *source;
}

int store_shard_set_uses(struct store *s, uint32_t volume_id, struct shard_set_uses *out)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v != NULL ? replica_access_error(v) : DFS_ENOVOLUME;

    if (rc == 0) {
        pthread_mutex_lock(&v->lock);
        *out = (struct shard_set_uses){v->sb.shard_set_id, v->conversion_shard_set};
        pthread_mutex_unlock(&v->lock);
    }
    volume_unref(v);
    return rc;
}

bool store_has_lost_stubs(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    bool lost = v != NULL && atomic_load(&v->digest_state->lost_stubs);

    volume_unref(v);
    return lost;
}

int store_read_stub_record(struct store *s, uint64_t shard_set, const struct stub *stub, void *out)
{
    size_t n = (size_t)stub_record_bytes(stub);
    int rc = content_read(&s->shared, shard_set, stub->content_offset, n, out);

    return rc == 0 && !stub_matches_record(stub, bytes_of(out, n)) ? DFS_ECORRUPT : rc;
}
