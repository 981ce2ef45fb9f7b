/* Finds servers and data directories by the names that operators use. */
#include "master/topology/disk_name.h"

#include <stdlib.h>
#include <string.h>

#define NUMBER_DIGITS_MAX 9u

struct data_node *disk_name_server(struct topology *t, const char *name, const struct reporter *why)
{
    struct data_node *n = name[0] != '\0' ? topology_find_node(t, bytes_str(name)) : NULL;
    char shown[ADDR_TEXT_MAX];

    if (n != NULL)
        return n;
    label_text(bytes_str(name), shown, sizeof shown);
    reportf(why, "'%s' is not a known volume server: `dfs node ls` lists them.", shown);
    return NULL;
}

static struct bytes without_trailing_slashes(const char *path)
{
    size_t length = strlen(path);

    while (length > 1 && path[length - 1] == '/')
        length--;
    return bytes_of(path, length);
}

static const struct disk_report *find_by_path(const struct data_node *n, const char *path)
{
    for (uint32_t i = 0; path[0] != '\0' && i < n->disk_count; i++)
        if (strcmp(n->disks[i].path, path) == 0 || bytes_eq(without_trailing_slashes(n->disks[i].path_as_given), bytes_str(path)))
            return &n->disks[i];
    return NULL;
}

const struct disk_report *disk_name_dir(const struct data_node *n, const char *name, const struct reporter *why)
{
    size_t length = strlen(name);
    bool is_number = length > 0 && length <= NUMBER_DIGITS_MAX && strspn(name, "0123456789") == length;
    char path[DISK_REPORT_PATH_MAX + 1];
    const struct disk_report *disk;

    label_text(without_trailing_slashes(name), path, sizeof path);
    disk = is_number ? data_node_disk(n, (uint32_t)strtoul(name, NULL, 10)) : find_by_path(n, path);
    if (n->disk_count == 0)
        reportf(why, "%s does not report its data directories: it needs a newer version of dfs.", n->url);
    else if (disk == NULL)
        reportf(why, "%s has no data directory '%.200s': `dfs disk ls` shows their paths and numbers.", n->url, path);
    return disk;
}
