#include "volume/read/summed_chunk.h"

#include "needle/s3_chunk.h"
#include "volume/engine/store.h"

bool read_is_summed_chunk(const struct needle_read *r)
{
    struct volume_facts facts;

    if (!s3_chunk_has_sums(r->version, &r->needle))
        return false;
    return store_volume_facts(r->store, r->fid.volume_id, &facts) && facts.role == COLLECTION_S3;
}
