/* Reads the cluster key file (net/keyring.h), and writes it for `dfs key`.  The file has a line of 64 hex digits per key, the
 * newer key first.  Empty lines and lines that begin with # are ignored.  These calls block. */
#ifndef DFS_CONF_KEY_FILE_H
#define DFS_CONF_KEY_FILE_H

#include "net/keyring.h"
#include "net/sys/text_file.h"

#define KEY_FILE_WHY_MAX 1024u

/* 0, or DFS_EINVAL with a message that names the file and line but quotes nothing.  The caller wipes *out in both cases. */
int key_file_read(const char *path, struct keyring *out, char why[KEY_FILE_WHY_MAX]);
/* The same for the setting cluster.key, which has the keys of such a file with a comma between them. */
int key_list_parse(const char *text, struct keyring *out, char why[KEY_FILE_WHY_MAX]);
/* Returns false, with a message, if users other than the owner have access to the file. */
bool key_file_is_private(const char *path, char why[KEY_FILE_WHY_MAX]);

/* text_file_read() for a file that holds a key.  0 or DFS_EINVAL. */
int key_file_load(const char *path, size_t max, struct text_file *out, char why[KEY_FILE_WHY_MAX]);
/* Writes the file atomically, with mode 0600.  A replaced file keeps its owner, which is the daemon's user. */
int key_file_write(const char *path, const char *text, bool replace, char why[KEY_FILE_WHY_MAX]);
/* Tries the steps of key_file_write() for a new file, but under other names, so that a kill leaves nothing at `path`. */
int key_file_check_new(const char *path, char why[KEY_FILE_WHY_MAX]);

/* `dfs key new|add|drop`; returns the exit status. */
int key_command(const char *path, bool as_json, int argc, char **argv);

#endif
