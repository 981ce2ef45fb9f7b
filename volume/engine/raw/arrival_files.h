/* The names of files that are arriving from another server, and what becomes of them after a crash.  Internal to the engine.
 *
 * The .dat is made first, removed last, and renamed first.  So while it has its passing name nothing counts, and afterwards all is
 * whole and verified. */
#ifndef DFS_VOLUME_ENGINE_RAW_ARRIVAL_FILES_H
#define DFS_VOLUME_ENGINE_RAW_ARRIVAL_FILES_H

#include "volume/engine/store_raw.h"

#define ARRIVING ".arriving-"
#define ARRIVING_BESIDE ARRIVING "file"

extern const char *const arriving_suffixes[ARRIVAL_FILES];

/* Removes the files of that base path in the folder `dir`, or gives the rest of them their names.  Blocks. */
int arrival_files_settle(const char *dir, const char *base);
/* At the start: does that if the name in the folder is one of these. */
void arrival_files_recover(const char *dir, const char *name);

#endif
