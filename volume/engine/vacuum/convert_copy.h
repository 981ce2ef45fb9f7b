/* What a conversion adds to a vacuum: it writes the new table, stores the records of the other old stubs whole, and sums the digest
 * of the new files. Internal to the engine. Calls block, and run on the vacuum's thread. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_CONVERT_COPY_H
#define DFS_VOLUME_ENGINE_VACUUM_CONVERT_COPY_H

#include "volume/engine/vacuum/vacuum_run.h"

/* Makes a stub of each live record that the target's catalog has in the same version, or stores the stubs of a seed,
 * and completes the superblock. It comes first. */
[[nodiscard]] int convert_write_table(struct vacuum *vacuum);
/* After that: stores how many bytes convert_expand_stubs() may write to the .dat. DFS_EIO if the index or a map cannot be read. */
int convert_measure_expansion(struct vacuum *vacuum, uint64_t *bytes);
/* Stores the record of each live stub of the old table that is not in the new one. */
[[nodiscard]] int convert_expand_stubs(struct vacuum *vacuum);

#endif
