/* Splits an address into its file system and path. */
#include "cli/fs/fs_address.h"

const char *fs_address_parse(const char *url, struct fs_address *out)
{
    if (strncmp(url, FS_SCHEME, strlen(FS_SCHEME)) != 0)
        return "an fs:// address cannot be combined with file ids or s3:// addresses";
    const char *p = url + strlen(FS_SCHEME);
    size_t n = strcspn(p, "/"), length = 0;

    *out = (struct fs_address){0};
    if (n < sizeof out->name)
        memcpy(out->name, p, n);
    if (!fs_is_valid_name(out->name))
        return "an address is fs://NAME or fs://NAME/PATH, with the name of a file system";
    for (p += n; *(p += strspn(p, "/")) != '\0'; p += n) {
        n = strcspn(p, "/");
        if (n <= 2 && strspn(p, ".") == n)
            return "a path begins at the root of the file system, and has neither '.' nor '..'";
        if (n > FS_NAME_MAX || length + (length != 0) + n > FS_TARGET_MAX)
            return "a path has at most 4,095 bytes, and each of its names at most 255";
        if (length != 0)
            out->path[length++] = '/';
        memcpy(out->path + length, p, n);
        length += n;
    }
    return NULL;
}
