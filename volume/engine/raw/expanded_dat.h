/* Shows an erasure-coded volume to programs that know no stubs, the short stand-ins for records whose bytes are in shards.
 *
 * Readers outside the cluster see a coded .dat as an ordinary one of version 3, with each stub replaced by its record:
 *
 *     stored:    | superblock, 32 bytes | stub | stub | ... | records |
 *     expanded:  | superblock, 8 bytes | record | record | ... | records |
 *
 * The stubs at the front of the stored file are its *table*. The expanded offsets follow from the record sizes in the .idx, so they
 * are stable until the replica is next rewritten for other shards or for none. Internal to the engine. Calls block. An object is
 * used by one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_RAW_EXPANDED_DAT_H
#define DFS_VOLUME_ENGINE_RAW_EXPANDED_DAT_H

#include "volume/engine/replica/replica_view.h"

struct expanded_dat;

/* Opens the expanded form of the coded volume in `view`, which is borrowed. The first call for a given .dat reads the index entries
 * of all its stubs. DFS_ECORRUPT: the index does not match the table. DFS_ENOMEM, or the errors of the view. */
int expanded_dat_open(struct replica_view *view, struct expanded_dat **out);
void expanded_dat_close(struct expanded_dat *x); /* NULL is allowed */

/* Converts an offset in the stored file, at or after the end of the table, to the offset in the expanded file. Does not block. */
uint64_t expanded_dat_pos(const struct expanded_dat *x, uint64_t stored_pos);
/* Changes the offset of any index entry from the stored to the expanded one. */
int expanded_dat_entry(struct expanded_dat *x, struct idx_row *row);
/* Reads a range of the expanded file, which must be inside it. A record that is lost to corruption does not fail the read: it is
 * returned with its header and an invalid body, so that the other records can still be copied. DFS_EUNAVAILABLE: too few shards can
 * be reached. DFS_EIO, DFS_ENOMEM. */
int expanded_dat_read(struct expanded_dat *x, uint64_t pos, size_t n, void *out);

#endif
