#include "net/sys/file_etag.h"

#include <sys/stat.h>

#include "needle/check.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"

uint64_t file_etag(uint64_t etag, const char *path)
{
    struct stat st;

    if (path[0] == '\0' || disk_system_ops()->stat(path, &st) == -1)
        st = (struct stat){0};
    const uint64_t parts[] = {st.st_dev, st.st_ino, (uint64_t)st.st_size, (uint64_t)st.st_ctim.tv_sec,
                              (uint64_t)st.st_ctim.tv_nsec};

    for (size_t i = 0; i < ARRAY_LEN(parts); i++)
        etag = rand_mix64(etag + parts[i] + 1);
    return etag;
}
