/* The temporary names of the files of a volume that is being received (an *arrival*: store_raw.h), and their recovery after a
 * crash. Internal to the engine.
 *
 * The .dat is created first, removed last and renamed first. While it has its temporary name none of the files is valid; afterwards
 * all are complete and verified. So the name of the .dat alone tells a start whether to remove the files or to finish renaming
 * them. */
#ifndef DFS_VOLUME_ENGINE_RAW_ARRIVAL_FILES_H
#define DFS_VOLUME_ENGINE_RAW_ARRIVAL_FILES_H

#include "volume/engine/store_raw.h"

#define ARRIVING ".arriving-"
#define ARRIVING_BESIDE ARRIVING "file"

extern const char *const arriving_suffixes[ARRIVAL_FILES];

/* The steps of an arrival that concern only its files, for a caller that has set a->volume itself (arrival.c).
 * arrival_create_files() creates the files under their temporary names, and arrival_name_files() gives them their final names.
 * arrival_discard_files() closes the files, and removes those that still have their temporary names. All three block. */
[[nodiscard]] int arrival_create_files(struct arrival *a);
[[nodiscard]] int arrival_name_files(struct arrival *a);
void arrival_discard_files(struct arrival *a);

/* Cleans up an interrupted arrival of the volume with the base name `base` in `dir`. If the .dat has its final name, this gives the
 * other files theirs. Otherwise it removes the temporary files. Blocks. */
[[nodiscard]] int arrival_files_settle(const char *dir, const char *base);
/* At start-up: calls arrival_files_settle() if `name` is one of the temporary names. */
void arrival_files_recover(const char *dir, const char *name);

#endif
