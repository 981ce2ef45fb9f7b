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
bool address_file_in_state_home(const char *name, char out[PATH_MAX])
{
    const char *state_home = directory_in("XDG_STATE_HOME");
    const char *home = geteuid() != 0 ? directory_in("HOME") : NULL;

    if (state_home != NULL)
        snprintf(out, PATH_MAX, "%s/dfs/%s", state_home, name);
    else if (home != NULL)
        snprintf(out, PATH_MAX, "%s/.local/state/dfs/%s", home, name);
    return state_home != NULL || home != NULL;
}

void address_file_path(const char *prefix, const char *given, char out[PATH_MAX])
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char digits[2 * HASH_BYTES + 1], name[NAME_MAX];

    crypto_hash_sha256(hash, (const unsigned char *)given, strlen(given));
    sodium_bin2hex(digits, sizeof digits, hash, HASH_BYTES);
    snprintf(name, sizeof name, "addresses/%s-%s", prefix, digits);
    if (!address_file_in_state_home(name, out))
        snprintf(out, PATH_MAX, ADDRESS_DIR_OF_ROOT "/%s-%s", prefix, digits);
}

/* Only the last error counts, because a directory above may exist and yet reject the attempt. */
int address_file_create_parents(const char *path)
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
    int rc = address_file_create_parents(path);

    if (rc == 0)
        rc = disk_lock(lock, &fd);
    if (rc == 0)
        rc = disk_replace_file(path, contents.p, contents.n);
    disk_close(&fd);
    return rc;
}
