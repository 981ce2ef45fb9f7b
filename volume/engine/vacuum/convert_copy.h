/* The steps that a conversion adds to a vacuum. Internal to the engine. Calls block, and run on the vacuum's thread.
 *
 * A *conversion* rewrites a replica for another shard set, the *target*, or for none (store_coded.h). The new .dat begins with a
 * table of *stubs*, which stand in for the records that the target has. The records of the other old stubs are stored whole again.
 * convert_digest.h then checks that the new files have the same live records. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_CONVERT_COPY_H
#define DFS_VOLUME_ENGINE_VACUUM_CONVERT_COPY_H

#include "volume/engine/vacuum/vacuum_run.h"

/* Writes the new table, and completes the superblock. The table gets a stub for each live record that the target contains in the
 * same version. If the conversion seeds a new replica (struct conversion), the table gets another replica's stubs instead. This is
 * the first step. */
[[nodiscard]] int convert_write_table(struct vacuum *vacuum);
/* Sets *bytes to how much convert_expand_stubs() may write to the .dat. Call it after convert_write_table(). DFS_EIO if the index
 * or a map cannot be read. */
int convert_measure_expansion(struct vacuum *vacuum, uint64_t *bytes);
/* Writes the whole record to the new .dat for each live stub of the old table that is not in the new one. */
[[nodiscard]] int convert_expand_stubs(struct vacuum *vacuum);

#endif
