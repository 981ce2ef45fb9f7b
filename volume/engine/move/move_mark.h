/* A *move* copies a volume from a *source* data directory to a *target* directory of the same server. This header defines the
 * *mark*, the volume's .move file, which identifies the target's files, and the recovery of interrupted moves at a start. A move is
 * *pending* until it is confirmed that the masters know the new directory. Internal to the engine. Calls block unless noted
 * otherwise.
 *
 *   OFFSET  SIZE  MEANING (numbers are big-endian)
 *        0     8  "dfsmove1"
 *        8    36  uuid of the source directory
 *       44    36  uuid of the target directory; a mark that was copied to another directory is ignored
 *       80     4  generation of the replica set
 *       84     4  flags: 1 = source_removed, 2 = older_source_remains
 *       88     4  CRC-32C of bytes 0..87 */
#ifndef DFS_VOLUME_ENGINE_MOVE_MOVE_MARK_H
#define DFS_VOLUME_ENGINE_MOVE_MOVE_MARK_H

#include <stdint.h>

#include "needle/bytes.h"
#include "volume/engine/base/volume_move.h"

#define MOVE_MARK_BYTES 92u

struct disk_location;
struct volume;

/* Encodes a mark in the format above. It does no I/O. */
void move_mark_encode(const struct move_mark *m, uint8_t out[MOVE_MARK_BYTES]);
/* Decodes the contents of a mark's file. Returns 0 or DFS_ECORRUPT. It does no I/O. */
int move_mark_decode(struct bytes file, struct move_mark *out);
/* Reads the mark beside v's files. Returns false, and zeroes *out, if there is no usable one. */
bool move_mark_read(const struct volume *v, struct move_mark *out);
/* Replaces the mark beside v's files, durably. */
[[nodiscard]] int move_mark_write(const struct volume *v, const struct move_mark *m);

/* Records in v, which is not yet in the store's table, that its move is pending. `vouched` says that the source has received no
 * write, as long as the replica set has the mark's generation. Does not block. */
void move_mark_attach(struct volume *v, const struct move_mark *m, bool vouched);
/* Removes the remaining files and the trash of the volume that v was moved from. That source has lost its .dat, is closed, and is
 * not in the table. */
void move_finish_source(struct volume *v, struct volume *source);
/* Removes the files of a target that is closed or was never opened, and its mark last. Logs a failure. */
void move_remove_target(struct volume *target);
/* Removes the mark once the move is confirmed and no source has files any more. The periodic maintenance calls it. */
void move_mark_tidy(struct volume *v);
/* Finishes or rolls back the interrupted moves into that directory. Call it after all directories are listed, and before this one's
 * volumes are loaded. */
void move_recover(struct disk_location *loc);

#endif
