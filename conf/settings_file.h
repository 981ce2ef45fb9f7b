/* SeaweedFS's configuration files (security.toml, master.toml): where they are searched, and their contents as name-value pairs.
 * Like SeaweedFS, dfs also reads them as JSON, YAML or dotenv, by their suffix.  Blocks on the disk.  Main thread. */
#ifndef DFS_CONF_SETTINGS_FILE_H
#define DFS_CONF_SETTINGS_FILE_H

#include <limits.h>

#include "conf/parsers/toml.h"

#define SETTINGS_FILES_MAX 16u
#define SETTINGS_FILE_BYTES_MAX (128u * 1024u)
#define SETTINGS_ERROR_MAX 1024u

struct settings_file {
    char path[PATH_MAX];
    bool supported; /* false: HCL, INI or Java properties, which SeaweedFS 4.48 finds but cannot parse either */
    bool dfs_only;  /* in a directory that SeaweedFS does not search */
};

struct settings_files {
    size_t count;
    struct settings_file list[SETTINGS_FILES_MAX]; /* in the order of the search: SeaweedFS reads only the first */
};

/* The value of -config_dir, which is searched first, or NULL.  Borrowed for the life of the process. */
void settings_file_set_directory(const char *config_dir);

/* Lists every NAME.SUFFIX in SeaweedFS's directories, then beside ini_path (may be NULL) and in /etc/dfs; each file once.
 * A server also finds what it cannot read (a dangling link, an inaccessible directory), so that reading it reports the error. */
void settings_file_find(const char *name, const char *ini_path, bool for_server, struct settings_files *out);

/* Whether the directory has NAME in a supported format other than TOML, which a new NAME.toml would hide or be hidden by.  If so,
 * `out` is its path. */
bool settings_file_has_other_format(const char *directory, const char *name, char out[PATH_MAX]);

/* Calls on_entry() for each setting of the file, with names as they are written: compare them without case.  JSON has no line
 * numbers and reports line 0.  Returns 0, or -1 with one line in `error` that names the place and quotes no value. */
int settings_file_read(const char *path, toml_entry_cb *on_entry, void *arg, char error[SETTINGS_ERROR_MAX]);

/* "path:line", or the path alone for line 0.  Returns out. */
const char *settings_file_place(const char *path, unsigned line, char out[PATH_MAX]);

struct variable_name {
    char text[96];
};

/* The environment variable of a setting: WEED_IP_BIND for "WEED_" and "ip.bind". */
struct variable_name settings_variable_name(const char *prefix, const char *name);

#endif
