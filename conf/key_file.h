/* The file with the cluster's keys (net/keyring.h): a line of 64 hex digits for each, the newer one first; empty lines and those
 * that begin with # mean nothing.  And `dfs key`, which writes it.  Blocks. */
#ifndef DFS_CONF_KEY_FILE_H
#define DFS_CONF_KEY_FILE_H

#include <stdbool.h>

#include "net/keyring.h"

#define KEY_FILE_WHY_MAX 1024u

/* 0, or DFS_EINVAL and a sentence that names file and line and repeats nothing of it.  The caller wipes *out in both cases. */
int key_file_read(const char *path, struct keyring *out, char why[KEY_FILE_WHY_MAX]);
/* False, with a sentence, if users other than the owner have access to the file. */
bool key_file_is_private(const char *path, char why[KEY_FILE_WHY_MAX]);

/* `dfs key new|add|drop`; returns the exit status. */
int key_command(const char *path, int argc, char **argv);

#endif
