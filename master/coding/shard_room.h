/* Decides whether a directory has the space for a shard or for a decoded replica.
 *
 * A coded volume's garbage is freed only by encoding it again, which writes the new shards beside the old ones.  Each directory
 * therefore keeps a reserve as large as its largest shard, and counts as full before that is touched.  Only an encode or a decode
 * that gives the space back afterwards may use the reserve.  Runs on the leader's loop. */
#ifndef DFS_MASTER_CODING_SHARD_ROOM_H
#define DFS_MASTER_CODING_SHARD_ROOM_H

#include "master/coding/shard_placement.h"

/* The directory accepts nothing of that kind, whatever is freed. */
#define ROOM_UNUSABLE UINT64_MAX

/* The bytes that the directory lacks for a shard of p, beside what is promised to it; 0 if it has room; or ROOM_UNUSABLE. */
uint64_t shard_room_missing(const struct coding *c, const struct shard_placement *p, const struct data_node *n, uint32_t dir);
/* The same for the records that this replica of a coded volume stores when it is decoded. */
uint64_t shard_room_missing_to_decode(const struct coding *c, const struct coded_volume *v, const struct replica_view *r);
/* Whether that decode leaves -clientRoom in the replica's directory, or takes no space there in the end. */
bool shard_room_decode_spares_clients(const struct coding *c, const struct coded_volume *v, const struct replica_view *r);
/* Whether a directory with one of the volume's current shards is full, or has less space left than would be freed if all its shards
 * had this volume's share of garbage. */
bool shard_room_is_short(const struct coding *c, const struct coded_volume *v);
/* Whether p is a re-encode for which every directory of the present shards has room. */
bool shard_room_fits_in_place(const struct coding *c, const struct shard_placement *p);
/* Whether p is a re-encode, and the space that it lacks may return when the encodes that are running have ended. */
bool shard_room_is_borrowed(const struct coding *c, const struct shard_placement *p);
/* Whether p is a re-encode that lacks space because most of the volume is not in the shards, and a decode has room. */
bool shard_room_only_decode_fits(const struct coding *c, const struct shard_placement *p);
/* If p is a re-encode that lacks only space, writes as a clause how much it needs and where, and returns true. */
bool shard_room_explain(const struct coding *c, const struct shard_placement *p, char *out, size_t cap);
/* Whether the directory has the room for a rebuilt or moved shard of the set now.  If not, its server is asked to release
 * garbage and quarantine, which shard_room_missing() counts as room for such a shard. */
bool shard_room_prepare(const struct coding *c, const struct shard_set_view *s, struct shard_site site);

#endif
