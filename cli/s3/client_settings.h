/* The rest of what `dfs s3 key new` tells a client of a cluster with a generated key: the URL, the region and the CA. */
#ifndef DFS_CLI_S3_CLIENT_SETTINGS_H
#define DFS_CLI_S3_CLIENT_SETTINGS_H

#include "cli/s3/command_run.h"

/* Prints them for the key run->key_name, or adds them to the JSON.  The key exists already, so a failure is only a warning. */
void client_settings_show(struct command_run *run);

#endif
