/* Deletes or renames the files of a volume. All calls block. Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_FILES_VOLUME_REMOVE_H
#define DFS_VOLUME_ENGINE_FILES_VOLUME_REMOVE_H

struct volume;

#define VOLUME_INCOMPLETE_SUFFIX ".incomplete"

/* Deletes the files of a closed volume. The .dat is removed first and the directory is synced, because the volume exists as long
 * as its .dat does. The other files follow. */
int volume_remove_files(struct volume *v);
/* Removes a directory of regular files (a leveldb map). A missing directory is not an error. */
int volume_remove_folder(const char *path);
/* Sets a file aside by renaming <base><suffix> to <base><suffix>.incomplete, with a number added if that name is taken. A missing
 * file is not an error. */
int volume_quarantine_file(const char *base, const char *suffix);

#endif
