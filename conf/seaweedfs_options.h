/* The other ways to configure SeaweedFS: global options before the command, WEED_* variables, and master.toml.  Whatever dfs
 * ignores gets a warning.  Main thread; reading files blocks. */
#ifndef DFS_CONF_SEAWEEDFS_OPTIONS_H
#define DFS_CONF_SEAWEEDFS_OPTIONS_H

#include "conf/option.h"

struct global_options {
    const char *config_dir; /* NULL: none; valid for the life of the process */
    char ignored[256];      /* "-v, -logdir": the logging options that were given */
};

/* Reads the global options at the start of argv[0..argc) and returns how many words they are.  -1 after a line on standard error
 * when a value is missing or their -options file cannot be read. */
int global_options_parse(int argc, char **argv, struct global_options *out);

/* Sets a daemon's options from master.toml, then from the environment: WEED_IP_BIND for -ip.bind,
 * WEED_MASTER_VOLUME_GROWTH_COPY_1 for master.volume_growth.copy_1.  Call it before the sources that take precedence.  Invalid
 * values are reported and skipped; -1 only for one that was meant to restrict access. */
int seaweedfs_settings_read(struct config *c, enum command_id cmd);

/* Whether the option has its value from a variable, which an -options file then does not override, as in SeaweedFS. */
bool seaweedfs_variable_wins(const struct config *c, const struct option *o);

/* Adds the settings of security.toml that a master finds in master.toml.  0, or -1 with s->error. */
struct security_settings;
int master_file_read_security(const struct config *c, struct security_settings *s);

#endif
