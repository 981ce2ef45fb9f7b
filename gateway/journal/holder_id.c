/* Keeps a holder's id in a locked file. */
#include "gateway/journal/holder_id.h"

#include <fcntl.h>

#include "needle/bytes.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"

#define BOOT_ID_PATH "/proc/sys/kernel/random/boot_id"
#define BOOT_ID_BYTES 36u

static int read_boot_id(char out[BOOT_ID_BYTES])
{
    int fd = -1;
    int rc = disk_open(BOOT_ID_PATH, O_RDONLY, &fd);

    if (rc == 0)
        rc = disk_read(fd, out, BOOT_ID_BYTES, 0, NULL);
    disk_close(&fd);
    return rc;
}

uint64_t holder_id_fingerprint(int fd)
{
    char boot_id[BOOT_ID_BYTES];
    struct stat file;

    if (disk_fstat(fd, &file) != 0 || read_boot_id(boot_id) != 0)
        return 0;
    uint64_t hash = rand_mix64(rand_mix64(file.st_dev) ^ file.st_ino);
    for (size_t i = 0; i < sizeof boot_id; i++)
        hash = rand_mix64(hash ^ (uint8_t)boot_id[i]);
    return hash;
}

/* The file has a fingerprint and a random id.  The fingerprint alone would not do as the id, because virtual machines that were
 * cloned from one memory snapshot have the same boot id and allocate the same inodes. */
int holder_id_lock(const char *path, int *fd, uint64_t *id)
{
    uint64_t stored[2]; /* valid only under the same kernel, so neither byte order nor durability matters */
    int rc = disk_lock(path, fd);

    if (rc != 0)
        return rc;
    uint64_t fingerprint = holder_id_fingerprint(*fd);
    if (fingerprint == 0 || disk_read(*fd, stored, sizeof stored, 0, NULL) != 0 || stored[0] != fingerprint || stored[1] == 0) {
        stored[0] = fingerprint;
        stored[1] = holder_id_random();
        (void)disk_write(*fd, stored, sizeof stored, 0); /* if this fails, the next process waits for the lease */
    }
    *id = stored[1];
    return 0;
}

uint64_t holder_id_random(void)
{
    return max_u64(rand_u64(), 1);
}
