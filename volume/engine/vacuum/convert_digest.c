/* Sums the digest of a conversion's new files, and compares it with the volume's. */
#include "volume/engine/vacuum/convert_digest.h"

#include <inttypes.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/raw/index_check.h"

/* only_at: the record counts only if it is at that offset; NULL = wherever it is. */
static int count_live(struct vacuum *vacuum, uint64_t key, const struct needle_offset *only_at, int sign)
{
    struct needle_value value;
    struct version_id id;
    int rc = needle_map_get(vacuum->map, key, &value);

    if (rc != 0 || value.deleted || (only_at != NULL && only_at->units8 != value.offset.units8))
        return rc == DFS_ENOTFOUND ? 0 : rc;
    atomic_store(&vacuum->copy_gen->end, vacuum->dat_bytes);
    rc = version_read(&vacuum->copy_reader, &(struct idx_row){key, value.offset, value.size}, &id);
    if (rc == 0)
        vacuum->copy_digest[digest_bucket_of(key)] += (uint64_t)sign * version_hash(&id, vacuum->inherited_ns);
    return rc;
}

static int add_entry(void *arg, const struct idx_row *row)
{
    return count_live(arg, row->key, &row->offset, 1);
}

int convert_digest_begin(struct vacuum *vacuum)
{
    int rc =
        volume_gen_new(vacuum->volume, vacuum->dat_fd, NULL, vacuum->sb.compact_revision, vacuum->dat_bytes, &vacuum->copy_gen);

    if (rc != 0)
        return rc;
    volume_gen_set_table(vacuum->copy_gen, &vacuum->sb, vacuum->saved_bytes);
    vacuum->copy_gen->deferred = vacuum->deferred;
    vacuum->copy_reader.gen = vacuum->copy_gen;
    return idx_file_each(vacuum->idx_fd, vacuum->volume->offset_width, 0, vacuum->idx_bytes, add_entry, vacuum);
}

int convert_digest_count(struct vacuum *vacuum, uint64_t key, int sign)
{
    return count_live(vacuum, key, NULL, sign);
}

int convert_digest_verify(const struct vacuum *vacuum)
{
    const struct digest_persistent *kept = &vacuum->volume->digest_state->kept;
    uint32_t differing = 0;

    if (INJECTED(BUG_STUBS_OLD_VERSION))
        return 0;
    if (!kept->summed || kept->inherited_ns != vacuum->inherited_ns)
        return DFS_EBUSY;
    for (uint32_t i = 0; i < DIGEST_BUCKETS && !vacuum_seeds(vacuum); i++) {
        if (vacuum->copy_digest[i] + vacuum->expired[i] == kept->buckets[i])
            continue;
        volume_suspect_bucket(vacuum->volume, i);
        differing++;
    }
    if (differing == 0)
        return 0;
    log_error("conversion of '%s' aborted: the digest of the new files differs in %" PRIu32 " buckets, which are now scrubbed",
              vacuum->volume->base, differing);
    return DFS_ESTALE;
}
