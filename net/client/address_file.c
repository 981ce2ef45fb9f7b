/* Names the files by a hash of the given addresses, and writes them under a lock of their directory. */
#include "net/client/address_file.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/sys/disk.h"

#define HASH_BYTES     16u
#define VARIABLE_BYTES (PATH_MAX / 2)

static const char *directory_in(const char *variable)
{
    const char *value = getenv(variable);

    return value != NULL && value[0] == '/' && strlen(value) < VARIABLE_BYTES ? value : NULL;
}

/* HOME does not count for root, because the mounts of fstab have it under sudo, but not when the host boots. */
void address_file_path(const char *prefix, const char *given, char out[PATH_MAX])
{
    const char *state_home = directory_in("XDG_STATE_HOME");
    const char *home = geteuid() != 0 ? directory_in("HOME") : NULL;
    unsigned char hash[crypto_hash_sha256_BYTES];
    char name[2 * HASH_BYTES + 1];

    crypto_hash_sha256(hash, (const unsigned char *)given, strlen(given));
    sodium_bin2hex(name, sizeof name, hash, HASH_BYTES);
    if (state_home != NULL)
        snprintf(out, PATH_MAX, "%s/dfs/addresses/%s-%s", state_home, prefix, name);
    else if (home != NULL)
        snprintf(out, PATH_MAX, "%s/.local/state/dfs/addresses/%s-%s", home, prefix, name);
    else
        snprintf(out, PATH_MAX, ADDRESS_DIR_OF_ROOT "/%s-%s", prefix, name);
}

/* Only the last error counts, because a directory above may exist and yet reject the attempt. */
static int create_parents(const char *path)
{
    char parent[PATH_MAX];
    int rc = 0;

    for (const char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
        rc = disk_mkdir(parent);
    }
    return rc;
}

int address_file_replace(const char *path, struct bytes contents)
{
    char lock[PATH_MAX];
    int fd = -1;

    if (contents.n == 0)
        return disk_unlink(path);
    snprintf(lock, sizeof lock, "%.*s/lock", (int)(strrchr(path, '/') - path), path);
    int rc = create_parents(path);

    if (rc == 0)
        rc = disk_lock(lock, &fd);
    if (rc == 0)
        rc = disk_replace_file(path, contents.p, contents.n);
    disk_close(&fd);
    return rc;
}
