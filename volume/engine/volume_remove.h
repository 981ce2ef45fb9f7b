/* Taking files of a volume away: for good, or under another name.  All calls block.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_VOLUME_REMOVE_H
#define DFS_VOLUME_ENGINE_VOLUME_REMOVE_H

struct volume;

#define VOLUME_ASIDE_SUFFIX ".incomplete"

/* Removes the files of a volume that is closed: the .dat first, whose absence is what makes the volume gone, then its folder is
 * synced, then what belonged to it. */
int volume_remove_files(struct volume *v);
/* Removes a folder of plain files (a leveldb map); missing is 0. */
int volume_remove_folder(const char *path);
/* Renames B<suffix> to B<suffix>.incomplete, or with a number behind it where that is taken.  0 when there is none. */
int volume_set_aside(const char *base, const char *suffix);

#endif
