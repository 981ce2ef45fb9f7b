/* Chooses and reads the files with security settings: SeaweedFS's security file, and the section [security] of dfs.ini.
 * Blocks on the disk.  Main thread. */
#ifndef DFS_CONF_SECURITY_SECURITY_FILES_H
#define DFS_CONF_SECURITY_SECURITY_FILES_H

#include "conf/config.h"
#include "conf/security/security_settings.h"
#include "conf/settings_file.h"

struct security_files {
    struct settings_files found;
    const char *used; /* a path in `found`, or -security; NULL: none */
};

/* Initialises *s and fills it from the files and the environment.  scratch: room for the settings of a file that is not used;
 * the caller wipes both.  0, or -1 and s->error, which is empty when the error has been printed. */
int security_files_read(const struct config *c, bool for_server, struct security_files *files, struct security_settings *s,
                        struct security_settings *scratch);

#endif
