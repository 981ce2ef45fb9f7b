/* Keeps a file whose name a download needs.  Blocks; main thread. */
#ifndef DFS_CLI_FILES_KEPT_FILE_H
#define DFS_CLI_FILES_KEPT_FILE_H

/* Renames the file to NAME.~1~, or the next free number, and says so with `shown` as its name.  It leaves a directory alone, and it
 * is no error if there is no file.  Returns 0, or -1 with errno. */
int kept_file_rename(const char *tool, int dir_fd, const char *name, const char *shown);

#endif
