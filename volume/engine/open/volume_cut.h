/* Saves bytes that are about to be truncated from a volume's data file (.dat) in files with the suffix .cut-OFFSET, so that an
 * operator can still recover them.  A volume has a limit on the bytes that it saves in this way.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_OPEN_VOLUME_CUT_H
#define DFS_VOLUME_ENGINE_OPEN_VOLUME_CUT_H

#include <stdint.h>

struct volume;

/* Returns how many more bytes the volume may save when `kept` bytes already count against its limit.  Any thread. */
uint64_t volume_cut_room(const struct volume *v, uint64_t kept);
/* Copies [from, to) of dat_fd (borrowed) to a new file, durably, and adds it to v->cut_bytes.  The caller checks the limit.  On an
 * error of the disk, or DFS_ENOMEM, no file is left.  Blocks. */
[[nodiscard]] int volume_cut_save(struct volume *v, int dat_fd, uint64_t from, uint64_t to);

#endif
