/* Preloaded into a mount: statx() first reads the file's capabilities, as the kernel does on a host that has audit rules. */
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

int statx(int directory, const char *path, int flags, unsigned mask, struct statx *out)
{
    char whole[PATH_MAX];

    if (directory < 0 || path[0] == '/')
        snprintf(whole, sizeof whole, "%s", path);
    else
        snprintf(whole, sizeof whole, "/proc/self/fd/%d%s%s", directory, path[0] != '\0' ? "/" : "", path);
    (void)getxattr(whole, "security.capability", NULL, 0);
    return (int)syscall(SYS_statx, directory, path, flags, mask, out);
}
