#include "gateway/fs/fuse/own_inodes.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdatomic.h>
#include <unistd.h>

#include "gateway/fs/fuse/kernel.h"
#include "net/sys/log.h"

#define FILEID_INO64_GEN 0x81 /* the type of handle that fuse_encode_fh() makes */

bool own_inodes_submit(struct fuse_channel *c, struct work *w)
{
    if (c->is_stopping)
        return false;
    if (c->own_callers == NULL && work_pool_new("dfs-own-inodes", OWN_INODES_THREADS, &c->own_callers) != 0)
        return false;
    w->loop = c->loop;
    w->privileged = true;
    c->invalidations++;
    work_submit(c->own_callers, w);
    return true;
}

static int open_by_node(uint64_t node, uint32_t generation)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;
    const uint32_t words[] = {(uint32_t)(node >> 32), (uint32_t)node, node_generation(node, generation)};
    union {
        struct file_handle handle;
        char bytes[sizeof(struct file_handle) + sizeof words];
    } u = {.handle = {.handle_bytes = sizeof words, .handle_type = FILEID_INO64_GEN}};

    memcpy(u.bytes + offsetof(struct file_handle, f_handle), words, sizeof words);
    int fd = open_by_handle_at(AT_FDCWD, &u.handle, O_PATH | O_CLOEXEC);

    if (fd == -1 && errno == EPERM && !atomic_flag_test_and_set(&has_warned))
        log_warning("this mount lacks CAP_DAC_READ_SEARCH, so reads may return zeros while another host shrinks their file");
    return fd;
}

/* The thread's own working directory names the mount, because opening its root could wait behind other invalidations. */
int own_inodes_open(const struct fuse_channel *c, uint64_t id, uint32_t generation)
{
    int fd = -1;

    if (geteuid() != 0)
        return -1;
    if (unshare(CLONE_FS) != 0)
        return -1;
    if (chdir(c->mount_point) != 0)
        return -1;
    if (kernel_connection_at(".") == c->connection)
        fd = open_by_node(channel_node(c, id), generation);
    (void)!chdir("/");
    return fd;
}
