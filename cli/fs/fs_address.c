/* Splits an address into its file system and path. */
#include "cli/fs/fs_address.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "gateway/fs/base/call.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/text/ascii.h"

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

const char *fs_address_skip_scheme(const char *text)
{
    return tool_skip_scheme(text, FS_SCHEME);
}

struct fs_snapshot_address fs_address_reorder(const char *text, char first, char second)
{
    struct fs_snapshot_address out;

    text = fs_address_skip_scheme(text);
    const char *front = strchr(text, second), *back = strchr(text, first);

    if (front == NULL || back == NULL || back < front || strpbrk(back + 1, "@/") != NULL)
        snprintf(out.text, sizeof out.text, "%s", text);
    else
        snprintf(out.text, sizeof out.text, "%.*s%s%.*s", (int)(front - text), text, back, (int)(back - front), front);
    return out;
}

const char *fs_address_parse_subvolume(const char *text, struct fs_address *out)
{
    text = fs_address_skip_scheme(text);
    size_t length = strcspn(text, "/");

    snprintf(out->name, sizeof out->name, "%.*s", (int)length, text);
    out->path[0] = '\0';
    if (length > FS_SYSTEM_NAME_MAX || !fs_is_valid_name(out->name))
        return "the name of a file system has " FS_SYSTEM_NAME_RULE;
    if (text[length] == '\0')
        return NULL;
    if (!fs_is_valid_subvolume_name(text + length + 1))
        return "a subvolume lies directly below the root; its name has 1 to 128 letters, digits, '.', '_' and '-', and begins with "
               "neither '.' nor '-'";
    snprintf(out->path, sizeof out->path, "%s", text + length + 1);
    return NULL;
}
