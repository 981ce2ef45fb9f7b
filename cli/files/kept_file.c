/* Finds a free name for the old file, since scripts expect the new one under its own name. */
#include "cli/files/kept_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "cli/admin/tool_run.h"

#define KEPT_MAX 9999u /* older files of one name */

int kept_file_rename(const char *tool, int dir_fd, const char *name, const char *shown)
{
    char kept[NAME_MAX + 1];
    struct stat st;

    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode))
        return 0;
    for (unsigned i = 1; i <= KEPT_MAX; i++) {
        snprintf(kept, sizeof kept, "%.240s.~%u~", name, i);
        if (fstatat(dir_fd, kept, &st, AT_SYMLINK_NOFOLLOW) == 0)
            continue;
        if (renameat(dir_fd, name, dir_fd, kept) != 0)
            return -1;
        tool_complain(tool, "a different '%s' already existed, and is kept as '%s'", shown, kept);
        return 0;
    }
    errno = EEXIST;
    return -1;
}
